import { getEventListeners } from 'node:events';
import { expect, it } from 'vitest';
import { whenAborted } from '../../src/base/cancellation.js';

const listeners = (signal: AbortSignal): number => getEventListeners(signal, 'abort').length;

it('all subscribers of a signal share one listener, which is removed afterward', () => {
  const stop = new AbortController();
  const received: number[] = [];
  const forget = Array.from({ length: 1_000 }, (_, i) => whenAborted(stop.signal, () => received.push(i)));
  expect(listeners(stop.signal)).toBe(1);
  for (const each of forget.slice(2)) each();
  forget[5]?.();
  expect(listeners(stop.signal)).toBe(1);

  stop.abort();

  expect(received).toEqual([0, 1]);
  expect(listeners(stop.signal)).toBe(0);
});

it('unsubscribing twice does not remove another subscriber', () => {
  const stop = new AbortController();
  let received = 0;
  const forget = whenAborted(stop.signal, () => received++);
  forget();
  expect(listeners(stop.signal)).toBe(0);
  whenAborted(stop.signal, () => received++);
  forget();
  stop.abort();
  expect(received).toBe(1);
});

it('the callback runs immediately if the signal is already aborted', () => {
  let received = 0;
  whenAborted(AbortSignal.abort(), () => received++)();
  expect(received).toBe(1);
});
