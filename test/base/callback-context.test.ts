import { expect, it } from 'vitest';

import { CallbackContext } from '../../src/base/callback-context.js';

it('a chain of nested callbacks does not retain the contexts that have finished', () => {
  const context = new CallbackContext<string>();
  let asked = 0;
  const gone = (): undefined => {
    asked++;
  };
  const oneAfterTheOther = (callbacks: number): void => {
    if (callbacks > 0) return context.run(gone, () => oneAfterTheOther(callbacks - 1));
    asked = 0;
    expect(context.around()).toEqual([]);
  };

  oneAfterTheOther(1_000);

  expect(asked).toBe(1);
});
