import { beforeEach, describe, expect, it, vi } from 'vitest';
import { untilAborted } from '../../src/base/cancellation.js';
import { type Runtime, systemRuntime, type Timer } from '../../src/base/runtime.js';
import { type Conclave, connect } from '../../src/index.js';
import { useVirtualClock } from '../support/virtual-clock.js';

useVirtualClock();

/** Starts a call on `memory:`, and checks whether a timer keeps the process alive `afterMs` later. */
async function staysAlive(call: (conclave: Conclave) => Promise<unknown>, afterMs = 5_000): Promise<boolean> {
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
  await Promise.race([
    call(conclave).then(() => new Promise(() => {})),
    vi.advanceTimersByTimeAsync(afterMs),
  ]);
  const isAlive = foreground.size > 0;
  await conclave.close();
  await vi.advanceTimersByTimeAsync(100);
  expect(foreground.size).toBe(0);
  return isAlive;
}

async function takeTwo(conclave: Conclave, perMs: number, timeoutMs?: number, name = 'r'): Promise<void> {
  const limiter = conclave.rateLimiter(name, { max: 1, perMs });
  await limiter.take();
  await limiter.take({ timeoutMs });
}

async function takeForever(conclave: Conclave): Promise<void> {
  for (let i = 0; ; i++) await takeTwo(conclave, 300, undefined, `r${i}`);
}

async function acquireReserved(conclave: Conclave, ttlMs: number): Promise<void> {
  await conclave.mutex('m').tryReserve({ owner: 'a', ttlMs });
  await conclave.multiLock(['l', 'm']).acquire();
}

const endingWaits: [string, (conclave: Conclave) => Promise<unknown>][] = [
  ['a take', (c) => takeTwo(c, 3_600_000)],
  ['a loop of takes', takeForever],
  ['a wait for a reserved lock', (c) => acquireReserved(c, 3_600_000)],
];

it.each(endingWaits)('%s keeps a script alive', async (_, call) => {
  expect(await staysAlive(call, 11_000)).toBe(true);
});

describe.each([
  ['Jest', () => vi.stubEnv('JEST_WORKER_ID', '1')],
  ['node --test', () => vi.stubEnv('NODE_TEST_CONTEXT', 'child')],
  ['Mocha', () => vi.stubGlobal('describe', () => {})],
])('under %s', (_, imitate) => {
  beforeEach(() => {
    imitate();
    return () => void vi.unstubAllEnvs().unstubAllGlobals();
  });

  it.each(endingWaits)('%s keeps the process alive for ten seconds', async (_, call) => {
    expect(await staysAlive(call, 9_000)).toBe(true);
    expect(await staysAlive(call, 11_000)).toBe(false);
  });

  it('a take with a timeout does so for longer', async () => {
    expect(await staysAlive((c) => takeTwo(c, 3_600_000, 7_200_000), 11_000)).toBe(true);
  });
});

it.each<[string, (conclave: Conclave) => Promise<unknown>]>([
  ['a take that got its token', (c) => takeTwo(c, 1_000)],
  ['a take that timed out', (c) => takeTwo(c, 60_000, 1_000).catch(() => {})],
  ['a waiter whose reservation ended', (c) => acquireReserved(c, 2_000)],
  ['a lock waiter', (c) => Promise.all([c.mutex('m').acquire(), c.mutex('m').acquire()])],
  ['a leader', (c) => c.election('e').lead(({ signal }) => untilAborted(signal))],
])('%s does not hang a test runner', async (_, call) => {
  expect(await staysAlive(call)).toBe(false);
});
