import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { CallOrder } from '../../src/base/call-order.js';
import { Cancellation } from '../../src/base/cancellation.js';

it('runs the calls for one key in order, even if one fails and another aborts', async () => {
  const order = new CallOrder();
  const [never, aborting] = [new Cancellation(), new Cancellation()];
  const started: string[] = [];
  const start = (name: string) => async (): Promise<void> => void started.push(name);
  let fail: (error: Error) => void = () => {};
  const first = order.run('key', never, () => new Promise((_, reject) => (fail = reject)));
  const second = order.run('key', aborting, start('second'));
  const third = order.run('key', never, start('third'));
  void order.run('other key', never, start('other'));

  aborting.abort(new Error('aborted'));
  await expect(second).rejects.toThrow('aborted');
  await setImmediate();
  expect(started).toEqual(['other']);

  fail(new Error('failed'));
  await expect(first).rejects.toThrow('failed');
  await third;
  expect([started, order.size]).toEqual([['other', 'third'], 0]);
});
