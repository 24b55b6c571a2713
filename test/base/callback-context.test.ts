import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, it } from 'vitest';

import { CallbackContext, detached } from '../../src/base/callback-context.js';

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

it('contexts are independent of each other', () => {
  const [a, b] = [new CallbackContext<string>(), new CallbackContext<string>()];
  const read = (): unknown => [a.around(), b.around()];
  const inB = (work: () => unknown): unknown => b.run(() => 'b', work);
  const inA = (work: () => unknown): unknown => a.run(() => 'a', work);

  expect(inA(() => inB(read))).toEqual([['a'], ['b']]);
  expect(inA(() => inB(() => a.exit(read)))).toEqual([[], ['b']]);
});

it('detached work sees neither the store of its caller nor one that earlier work entered', () => {
  const tenant = new AsyncLocalStorage<string>();
  detached(() => tenant.enterWith('earlier'));

  const seen = tenant.run('caller', () => [detached(() => tenant.getStore()), tenant.getStore()]);

  expect(seen).toEqual([undefined, 'caller']);
});
