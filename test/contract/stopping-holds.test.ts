// Stops the code under every hold that has no callback. stopping.test.ts has the calls that run one.
import { describe, expect, it } from 'vitest';
import type { Conclave, Hold } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { collectWarnings } from '../support/warnings.js';
import { forQueueFormat } from './queue-formats.js';
import { type Behavior, behaviors, cleanupResults, endOf, stopAt, Subject } from './stopping.js';

interface Call {
  readonly name: string;
  /** How a warning names the hold. */
  readonly title: string;
  readonly acquire: (client: Conclave) => Promise<Hold | undefined>;
}

const pollMs = 100;
const drainTimeoutMs = 20_000;
const semaphoreOf = (client: Conclave) => client.semaphore('s', { limit: 1 });
const [mutex, rwLock, job] = ['mutex "m"', 'lock "l"', 'job "a" of queue "q"'];

// oxfmt-ignore
const calls: readonly Call[] = [
  { name: 'Mutex.acquire', title: mutex, acquire: (c) => c.mutex('m').acquire() },
  { name: 'Mutex.tryAcquire', title: mutex, acquire: (c) => c.mutex('m').tryAcquire() },
  { name: 'Mutex.acquire with maxHoldMs', title: mutex, acquire: (c) => c.mutex('m').acquire({ maxHoldMs: 600_000 }) },
  { name: 'Mutex.acquire in withSession', title: mutex, acquire: async (c) => (await c.withSession()).mutex('m').acquire() },
  { name: 'Mutex.acquire in inNamespace', title: mutex, acquire: (c) => c.inNamespace('conclave').mutex('m').acquire() },
  { name: 'Mutex.acquire in a callback that has returned', title: mutex, acquire: (c) => c.mutex('outer').run(() => c.mutex('m').acquire()) },
  { name: 'MultiLock.acquire', title: '"b"', acquire: (c) => c.multiLock(['a', 'b']).acquire() },
  { name: 'Semaphore.acquire', title: 'semaphore "s"', acquire: (c) => semaphoreOf(c).acquire() },
  { name: 'Semaphore.tryAcquire', title: 'semaphore "s"', acquire: (c) => semaphoreOf(c).tryAcquire() },
  { name: 'RwLock.write.acquire', title: rwLock, acquire: (c) => c.rwLock('l').write.acquire() },
  { name: 'WriteHold.downgrade', title: rwLock, acquire: async (c) => (await c.rwLock('l').write.acquire()).downgrade() },
  { name: 'ReadHold.tryUpgrade', title: rwLock, acquire: async (c) => (await c.rwLock('l').read.acquire()).tryUpgrade() },
  { name: 'Queue.receive', title: job, acquire: (c) => c.queue('q').receive() },
  { name: 'Queue.receive with maxRunning', title: job, acquire: (c) => c.queue('q', { maxRunning: 1 }).receive() },
];

/** Stops the holder while another process waits for its turn. */
async function deploy(
  call: Call,
  behavior: Behavior,
  stop: (world: World, client: Conclave) => Promise<void>,
) {
  await using world = await World.open({ trace: false });
  world.allowKeys('conclave/');
  const warnings = collectWarnings();
  const [leaving, staying] = [await world.client(), await world.client()];
  const subject = new Subject(behavior, { now: () => world.now(), sleep: (c, ms) => world.sleep(c, ms) });
  const start = async (client: Conclave): Promise<void> => {
    await using hold = await call.acquire(client);
    if (hold) await subject.call(client, hold);
  };
  await staying.queue('q').enqueue(null, { id: 'a' });
  start(leaving).catch(() => {});
  await world.advance(stopAt - 1_000);
  const succeeding = (async () => {
    while (subject.seen.successor === Infinity) {
      await start(staying);
      await world.sleep(staying, pollMs, { signal: staying.stopping });
    }
  })().catch(() => {});
  await world.advance(1_000);

  await world.run(stop(world, leaving));
  const closedAt = subject.now;
  await world.advance(3_000);
  await world.run(Promise.all([staying.close(), succeeding]));
  return { subject, closedAt, warnings };
}

// client.md: stop-sequence
describe.each(forQueueFormat(calls))('a hold from $name', (call) => {
  it.each(behaviors)('is drained by a shutdown, with code that %s', async (behavior) => {
    const endMs = Math.min(endOf(behavior, drainTimeoutMs), drainTimeoutMs + 5_000);
    const isLate = endMs > drainTimeoutMs;

    const { subject, closedAt, warnings } = await deploy(call, behavior, (_, client) =>
      client.shutdown({ drainTimeoutMs }),
    );

    expect(subject.seen).toMatchObject({ stopping: 0, aborted: isLate ? drainTimeoutMs : Infinity });
    expect(closedAt).toBe(endMs);
    expect(warnings).toEqual(isLate ? [expect.stringContaining(call.title)] : []);
    expect(subject.cleanup).toEqual(behavior === 'cleans up' ? cleanupResults('closing') : {});
    expect(subject.seen.successor).toBeGreaterThanOrEqual(endMs);
    expect(subject.seen.successor).toBeLessThanOrEqual(endMs + pollMs);
    expect(subject.hasOverlapped).toBe(false);
  });

  it('is aborted and released immediately by close', async () => {
    const { subject, closedAt, warnings } = await deploy(call, 'hangs', (_, client) => client.close());

    expect([subject.seen.aborted, closedAt, warnings]).toEqual([0, 0, []]);
    expect(subject.seen.successor).toBeLessThanOrEqual(pollMs);
  });
});
