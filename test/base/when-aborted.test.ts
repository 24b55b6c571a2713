import { getEventListeners } from 'node:events';
import { expect, it } from 'vitest';
import { whenAborted } from '../../src/base/when-aborted.js';

const listeners = (signal: AbortSignal): number => getEventListeners(signal, 'abort').length;

it('all subscribers of a signal share one listener, which is removed afterward', () => {
  const stop = new AbortController();
  const heard: number[] = [];
  const forget = Array.from({ length: 1_000 }, (_, i) => whenAborted(stop.signal, () => heard.push(i)));
  expect(listeners(stop.signal)).toBe(1);
  for (const each of forget.slice(2)) each();
  forget[5]?.();
  expect(listeners(stop.signal)).toBe(1);

  stop.abort();

  expect(heard).toEqual([0, 1]);
  expect(listeners(stop.signal)).toBe(0);
});

it('unsubscribing twice does not remove another subscriber', () => {
  const stop = new AbortController();
  let heard = 0;
  const forget = whenAborted(stop.signal, () => heard++);
  forget();
  expect(listeners(stop.signal)).toBe(0);
  whenAborted(stop.signal, () => heard++);
  forget();
  stop.abort();
  expect(heard).toBe(1);
});

it('the callback runs immediately if the signal is already aborted', () => {
  let heard = 0;
  whenAborted(AbortSignal.abort(), () => heard++)();
  expect(heard).toBe(1);
});
