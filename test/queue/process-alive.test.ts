import { setImmediate as turn } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import { connect, type Queue } from '../../src/index.js';
import { useVirtualClock } from '../support/virtual-clock.js';

useVirtualClock();

/**
 * Counts the timers created after this call that keep the process alive. It ignores the test runner's own
 * timers, which come and go.
 */
function countTimers(): () => number {
  const [set, clear] = [vi.spyOn(globalThis, 'setTimeout'), vi.spyOn(globalThis, 'clearTimeout')];
  onTestFinished(() => void vi.restoreAllMocks());
  return () =>
    set.mock.results
      .map(({ value }) => value as NodeJS.Timeout)
      .filter((timer) => timer.hasRef() && !clear.mock.calls.flat().includes(timer)).length;
}

it.each<[string, (queue: Queue, signal: AbortSignal) => Promise<unknown>]>([
  ['receive', (queue, signal) => queue.receive({ signal })],
  ['work', (queue, signal) => queue.work(() => {}, { signal })],
  ['waitFor', (queue, signal) => queue.waitFor('later', { signal })],
])('a pending %s keeps the process alive, even on memory:, which has no socket to do so', async (_, wait) => {
  await using conclave = await connect('memory:');
  const queue = conclave.queue('q');
  await queue.enqueue('x', { id: 'later', delayMs: 3_600_000 });
  const timers = countTimers();
  const stop = new AbortController();

  const pending = wait(queue, stop.signal).catch(() => {});
  await turn();
  expect(timers()).toBeGreaterThan(0);

  stop.abort();
  await pending;
});
