import { describe, expect, it } from 'vitest';
import { toText } from '../../../src/base/bytes.js';
import type { KeyValue } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { assertsFormat1, isFormat2 } from '../../support/queue-format.js';

describe('a job from a newer version', () => {
  /** Rewrites a job as if a newer version had enqueued it. */
  async function renew(world: World, id: string, under = 'job'): Promise<void> {
    const key = `conclave/queue/q/${under}/${id}`;
    const { kvs } = await world.store.get(key);
    await world.store.put(key, toText((kvs[0] as KeyValue).value).replace('"v":1', '"v":2'));
  }

  it('does not delay the promotion of other jobs, however many such jobs there are', async () => {
    assertsFormat1('keys of delayed jobs');
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    const runAt = 1_700_000_000_000 + world.now() + 1_000;
    for (let i = 0; i < 30; i++) {
      await queue.enqueue('new', { id: `a${i}`, runAt });
      await renew(world, `a${i}`);
      await renew(world, `a${i}`, `delayed/${runAt.toString(16).padStart(16, '0')}`);
    }
    await queue.enqueue('old', { id: 'b', runAt: runAt + 1_000 });

    const delivery = await world.run(queue.receive({ timeoutMs: 20_000 }));

    expect(delivery.id).toBe('b');
    await delivery.ack();
  });

  it('does not block the recovery of other jobs of a lost worker', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    const lost = await world.client({ sessionTtlMs: 5_000 });
    for (const id of ['a', 'b']) await queue.enqueue(id, { id });
    for (let i = 0; i < 2; i++) await lost.queue('q').receive();
    await renew(world, 'a');
    world.crash(lost);

    const receive = () => world.run(queue.receive({ timeoutMs: 50_000 }));
    // Format 2 also recovers the newer job, and a claim then rejects it.
    if (isFormat2()) await expect(receive()).rejects.toMatchObject({ code: 'CONFLICT' });
    const delivery = await receive();

    expect(delivery.id).toBe('b');
    await delivery.ack();
    // Clean up, because no client of this version can finish the job.
    for (const area of ['job', 'active']) await world.store.remove(`conclave/queue/q/${area}/a`);
  });
});
