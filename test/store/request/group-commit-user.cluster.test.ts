import { randomUUID } from 'node:crypto';
import { describe, expect, it } from 'vitest';

import { AuthError, type Conclave } from '../../../src/index.js';
import { Secured } from '../../security/fixture.js';
import { selectVersions, skipWithout } from '../../support/rig/etcd-version.js';

/** Acquires 20 locks concurrently and returns the number of distinct revisions of their tickets. */
async function revisionsOf(conclave: Conclave): Promise<number> {
  await conclave.mutex(randomUUID()).acquire();
  const holds = await Promise.all(Array.from({ length: 20 }, () => conclave.mutex(randomUUID()).acquire()));
  return new Set(holds.map(({ fencingToken }) => fencingToken)).size;
}

describe('with a login, concurrent lock acquisitions', () => {
  it.for(selectVersions(['3.6']))(
    'share commits on an etcd that checks permissions in nested transactions, and none bypasses the check',
    async (version, context) => {
      skipWithout(version)(context);
      await using etcd = await Secured.start({ version });
      await etcd.user('whole', { readwrite: ['whole/'] });
      const whole = await etcd.as('whole');
      // Each acquisition has its own commit until the client knows the etcd version.
      await expect.poll(() => revisionsOf(whole)).toBeLessThan(10);

      await etcd.user('part', { readwrite: ['part/session/', 'part/lock/mine/'] });
      const part = await etcd.as('part');
      await part.mutex('mine').run(async () => {});
      const acquired = ['mine', 'a', 'b', 'c', 'mine'].map((name) => part.mutex(name).run(async () => {}));
      const results = await Promise.allSettled(acquired);
      expect(results.map(({ status }) => status)).toEqual([
        'fulfilled',
        'rejected',
        'rejected',
        'rejected',
        'fulfilled',
      ]);
      for (const result of results)
        if (result.status === 'rejected') expect(result.reason).toBeInstanceOf(AuthError);
    },
  );

  it('use separate commits on an older etcd', async () => {
    await using etcd = await Secured.start();
    await etcd.user('whole', { readwrite: ['whole/'] });
    const whole = await etcd.as('whole');
    expect([await revisionsOf(whole), await revisionsOf(whole)]).toEqual([20, 20]);
  });
});
