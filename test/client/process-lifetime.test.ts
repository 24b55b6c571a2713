import { expect, it, onTestFinished, vi } from 'vitest';
import { untilAborted } from '../../src/base/cancellation.js';
import { type Runtime, systemRuntime, type Timer } from '../../src/base/runtime.js';
import { type Conclave, connect } from '../../src/index.js';
import { useVirtualClock } from '../support/virtual-clock.js';

useVirtualClock();

/** Starts a call on `memory:`, and checks whether a timer keeps the process alive five seconds later. */
async function staysAlive(call: (conclave: Conclave) => Promise<unknown>): Promise<boolean> {
  const foreground = new Set<Timer>();
  const setTimer: Runtime['setTimer'] = (delayMs, callback, options) => {
    const cancel = (): void => {
      foreground.delete(timer);
      timer.cancel();
    };
    const timer = systemRuntime.setTimer(delayMs, () => {
      cancel();
      callback();
    });
    if (!options?.background) foreground.add(timer);
    return { cancel };
  };
  const runtime = { ...systemRuntime, setTimer, untilLoopTurns: () => undefined };
  await using conclave = await connect({ endpoints: 'memory:', runtime });
  await Promise.race([call(conclave).then(() => new Promise(() => {})), vi.advanceTimersByTimeAsync(5_000)]);
  const isAlive = foreground.size > 0;
  await conclave.close();
  await vi.advanceTimersByTimeAsync(100);
  expect(foreground.size).toBe(0);
  return isAlive;
}

async function takeTwo(conclave: Conclave, perMs: number, timeoutMs?: number): Promise<void> {
  const limiter = conclave.rateLimiter('r', { max: 1, perMs });
  await limiter.take();
  await limiter.take({ timeoutMs });
}

it('a take that waits for a token keeps the process alive', async () => {
  expect(await staysAlive((c) => takeTwo(c, 3_600_000))).toBe(true);
});

it.each(['JEST_WORKER_ID', 'NODE_TEST_CONTEXT'])(
  'if %s is set, only a take with a timeout does so',
  async (name) => {
    vi.stubEnv(name, '1');
    onTestFinished(() => void vi.unstubAllEnvs());
    expect(await staysAlive((c) => takeTwo(c, 60_000))).toBe(false);
    expect(await staysAlive((c) => takeTwo(c, 3_600_000, 7_200_000))).toBe(true);
  },
);

it.each<[string, (conclave: Conclave) => Promise<unknown>]>([
  ['a take that got its token', (c) => takeTwo(c, 1_000)],
  ['a take that timed out', (c) => takeTwo(c, 60_000, 1_000).catch(() => {})],
  ['a lock waiter', (c) => Promise.all([c.mutex('m').acquire(), c.mutex('m').acquire()])],
  ['a leader', (c) => c.election('e').lead(({ signal }) => untilAborted(signal))],
])('%s does not hang a test runner', async (_, call) => {
  expect(await staysAlive(call)).toBe(false);
});
