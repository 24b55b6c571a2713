import { expect, it } from 'vitest';
import type { TokenSupply } from '../../../src/core/rate-tokens/token-supply.js';
import { Queue } from '../../../src/queue/queue.js';
import { StartToken } from '../../../src/queue/worker/receive-call.js';
import { World } from '../../../src/testing/index.js';
import { assertsFormat1 } from '../../support/queue-format.js';

it('a refund cancels the wait for a token, but does not hide an error that came first', async () => {
  assertsFormat1('tokens');
  await using world = await World.open();
  const context = Queue.contextOf((await world.client()).queue('q'));
  const reserveAndRefund = (reserve: TokenSupply['reserve']): Promise<boolean> => {
    const token = new StartToken(context, { reserve, tryReserve: () => undefined } as TokenSupply);
    const reserving = token.reserve(() => {});
    token.refund();
    return reserving;
  };

  expect(await reserveAndRefund((wait) => wait.race(new Promise(() => {})))).toBe(false);
  await expect(reserveAndRefund(() => Promise.reject(new Error('denied')))).rejects.toThrow('denied');
});
