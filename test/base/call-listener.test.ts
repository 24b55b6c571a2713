import { afterEach, expect, it, vi } from 'vitest';
import { Cancellation, whenAborted } from '../../src/base/cancellation.js';

afterEach(() => void vi.restoreAllMocks());

it('a listener that throws skips no other listener, and its error is still reported', () => {
  const reject = vi.spyOn(Promise, 'reject').mockResolvedValue(undefined);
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
