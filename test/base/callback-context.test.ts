import { expect, it } from 'vitest';

import { CallbackContext } from '../../src/base/callback-context.js';

it('a chain of nested callbacks does not retain the contexts that have finished', () => {
  const context = new CallbackContext<string>();
  let calls = 0;
  const gone = (): undefined => {
    calls++;
  };
  const runSequentially = (callbacks: number): void => {
    if (callbacks > 0) return context.run(gone, () => runSequentially(callbacks - 1));
    calls = 0;
    expect(context.around()).toEqual([]);
  };

  runSequentially(1_000);

  expect(calls).toBe(1);
});
