// A client with `keepRecent` trims its records when it closes. `World` fails a test that leaves a timer or request behind.
import { describe, expect, it } from 'vitest';
import type { PartitionOptions } from '../../src/testing/faults.js';
import { World } from '../../src/testing/index.js';
import { collectWarnings } from '../support/warnings.js';

const keepRecent = 100;
/** More than a trim leaves. */
const earlierJobs = 3 * keepRecent;

interface Exit {
  readonly by: 'close' | 'shutdown';
  readonly keepRecent: number;
  readonly partition?: PartitionOptions;
  /** How long the client runs on after its last job, and after the start of the partition. */
  readonly afterMs: number;
}

/** Cancels one job in a queue with too many records, and exits. */
async function exit({ by, partition, afterMs, ...options }: Exit) {
  await using world = await World.open({ trace: false });
  world.allowKeys('conclave/');
  const earlier = await world.client();
  const ids = Array.from({ length: earlierJobs }, (_, i) => `${i}`);
  const filled = earlier.queue('q', { keepRecent: 10_000 });
  const warnings = collectWarnings();
  const client = await world.client();
  const queue = client.queue('q', options);
  const working = queue.work(() => {}, { onError() {} });
  await world.advance(5_000);
  await world.run(filled.enqueueAll(ids.map((id) => ({ id, value: 0, delayMs: 3_600_000 }))));
  await world.run(Promise.all(ids.slice(1).map((id) => filled.cancel(id))));
  await world.run(queue.cancel('0'));
  if (partition) world.partition(client, partition);
  await world.advance(afterMs);

  const startedAt = world.now();
  await world.run(Promise.allSettled([client[by](), working]));
  const tookMs = world.now() - startedAt;

  const { total } = await world.run(filled.recent());
  await world.advance(20_000);
  return { tookMs, total, warnings: [...warnings] };
}

describe.each(['close', 'shutdown'] as const)('%s with keepRecent', (by) => {
  it('trims the records, without waiting for a timer', async () => {
    expect(await exit({ by, keepRecent, afterMs: 0 })).toMatchObject({ tookMs: 0, total: keepRecent });
  });

  describe.each<[string, PartitionOptions]>([
    ['refuses connections', { refuses: true }],
    ['drops requests', {}],
    ['drops responses', { blocks: 'replies' }],
  ])('while the network %s', (_, partition) => {
    it.each([0, 1_500])(
      'takes no longer than without the option, %i ms after the last record',
      async (afterMs) => {
        const without = await exit({ by, keepRecent: 0, partition, afterMs });

        const { tookMs, warnings } = await exit({ by, keepRecent, partition, afterMs });

        expect(tookMs).toBe(without.tookMs);
        expect(warnings).toEqual(without.warnings);
      },
    );
  });
});
