import { afterAll, beforeAll, describe, expect, it } from 'vitest';

import { AuthError, type Conclave, put, txn } from '../../../src/index.js';
import { documentedNeeds } from './document.js';
import { Secured } from './fixture.js';
import { uses, usesOfPath } from './uses.js';

let etcd: Secured;

beforeAll(async () => {
  etcd = await Secured.start();
  await etcd.user('tenant', { readwrite: ['tenant/'] });
});

afterAll(() => etcd[Symbol.asyncDispose]());

let users = 0;

/** A namespace of which a user may use only these parts, and the use of it in the name of that user. */
async function useWith(
  { below, elsewhere = [] }: { readonly below: readonly string[]; readonly elsewhere?: readonly string[] },
  use: (conclave: Conclave) => Promise<void>,
): Promise<void> {
  const user = `user${++users}`;
  await etcd.user(user, { readwrite: [...below.map((part) => `${user}/${part}`), ...elsewhere] });
  const conclave = await etcd.as(user);
  // What may not be removed is not waited for.
  await use(conclave).finally(() => conclave.close({ drainTimeoutMs: 0 }));
}

const withoutEach = (needs: readonly string[]): (readonly string[])[] =>
  needs.map((missing) => needs.filter((need) => need !== missing));

describe('with a role for the prefix of its namespace alone', () => {
  it.each(Object.entries(uses))('a client can use all of: %s', async (_, use) => {
    await using conclave = await etcd.as('tenant');
    await use(conclave);
  });

  it.each(Object.entries(usesOfPath))('%s on a path beside the namespace is refused', async (what, use) => {
    await using conclave = await etcd.as('tenant');
    await expect(use(conclave, `/beside/${what}`)).rejects.toThrow(AuthError);
  });

  it('another namespace is refused when it connects, with a message that says where', async () => {
    for (const namespace of ['other', 'tenant2', 'tenan'])
      await expect(etcd.as('tenant', { namespace })).rejects.toMatchObject({
        code: 'AUTH',
        message: expect.stringContaining(`"${namespace}/session/`) as string,
      });
  });

  it('the store below is refused everything elsewhere, to read, to write and to watch', async () => {
    await using conclave = await etcd.as('tenant');
    const { store } = conclave;
    await etcd.user('neighbour', { readwrite: ['neighbour/'] });
    const key = 'neighbour/lock/m/1';
    const watched = store.watch(key)[Symbol.asyncIterator]().next();
    const attempts = [store.get(key), store.put(key, ''), store.remove(key), watched];
    await Promise.all(attempts.map((attempt) => expect(attempt).rejects.toThrow(AuthError)));
  });

  it('etcd before 3.4.42 does not look into a transaction within a transaction: no role holds against that', async () => {
    await using conclave = await etcd.as('tenant');
    const key = 'elsewhere/forged';
    const nested = conclave.store.txn({ then: [txn({ then: [put(key, 'by the tenant')] })] });
    // Whoever runs this on a version that is mended sees it fail, and docs/operations/security.md wants a look.
    await expect(nested).resolves.toMatchObject({ succeeded: true });
    expect(await etcd.cluster.etcdctl('get', '--print-value-only', key)).toBe('by the tenant\n');
  });
});

describe('docs/operations/security.md', () => {
  const needs = documentedNeeds('permission-table');

  it('says of each use what it needs, except of those that need all', () => {
    expect([...needs.keys(), 'list'].sort()).toEqual(Object.keys(uses).sort());
  });

  it.each([...needs])('names enough for: %s', async (what, below) => {
    await useWith({ below }, uses[what]!);
  });

  it.each([...needs])('names no more than is needed for: %s', async (what, below) => {
    for (const less of withoutEach(below))
      await expect(useWith({ below: less }, uses[what]!), `with ${less.join()}`).rejects.toThrow(AuthError);
  });

  const pathNeeds = documentedNeeds('path-permission-table');

  it('says of each use of a path what it needs', () => {
    expect([...pathNeeds.keys()].sort()).toEqual(Object.keys(usesOfPath).sort());
  });

  it.each([...pathNeeds])(
    'names enough for, and no more than is needed for a path: %s',
    async (what, given) => {
      const use = (path: string) => (conclave: Conclave) => usesOfPath[what]!(conclave, path);
      const on = (path: string, some: readonly string[]): Parameters<typeof useWith>[0] => ({
        below: some.filter((need) => need.startsWith('<ns>/')).map((need) => need.slice('<ns>/'.length)),
        elsewhere: some
          .filter((need) => !need.startsWith('<ns>/'))
          .map((need) => need.replace('<path>', path)),
      });
      await useWith(on('/p/enough', given), use('/p/enough'));
      for (const less of withoutEach(given))
        await expect(useWith(on('/p/less', less), use('/p/less')), `with ${less.join()}`).rejects.toThrow(
          AuthError,
        );
    },
  );
});
