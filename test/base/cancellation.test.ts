import { getEventListeners } from 'node:events';
import { expect, it, vi } from 'vitest';
import { abortOn, Cancellation, whenAborted } from '../../src/base/cancellation.js';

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

it('a listener that throws skips no other listener, and its error is still reported', () => {
  using reject = vi.spyOn(Promise, 'reject').mockResolvedValue(undefined);
  const error = new Error('from a listener');
  const [cancellation, controller] = [new Cancellation(), new AbortController()];
  let calls = 0;
  for (const signal of [cancellation, cancellation.signal, controller.signal]) {
    whenAborted(signal, () => {
      throw error;
    });
    whenAborted(signal, () => calls++);
  }

  cancellation.abort('stop');
  controller.abort('stop');

  expect(calls).toBe(3);
  expect(reject.mock.calls).toEqual([[error], [error], [error]]);
});

it('abortOn forwards the first reason, until it is unsubscribed', () => {
  const causes = [new Cancellation(), new AbortController()] as const;
  const [target, unsubscribed] = [new Cancellation(), new Cancellation()];
  abortOn(target, [causes[0], causes[1].signal]);
  abortOn(unsubscribed, [causes[0], causes[1].signal])();

  causes[1].abort('first');
  causes[0].abort('second');

  expect([target.reason, unsubscribed.aborted]).toEqual(['first', false]);
});
