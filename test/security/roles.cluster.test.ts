import { afterAll, beforeAll, describe, expect, it } from 'vitest';

import { AuthError, type Conclave, type Mutex, prefix, put, txn } from '../../src/index.js';
import { eventually } from '../support/eventually.js';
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

/**
 * Runs `use` as a new user that may access only the given prefixes, inside its namespace (`below`) and
 * `elsewhere`.
 */
async function useWith(
  { below, elsewhere = [] }: { readonly below: readonly string[]; readonly elsewhere?: readonly string[] },
  use: (conclave: Conclave) => Promise<void>,
): Promise<void> {
  const user = `user${++users}`;
  await etcd.user(user, { readwrite: [...below.map((part) => `${user}/${part}`), ...elsewhere] });
  const conclave = await etcd.as(user);
  // Do not wait for keys that the user is not allowed to delete.
  await use(conclave).finally(() => conclave.close({ drainTimeoutMs: 0 }));
}

const withoutEach = (needs: readonly string[]): (readonly string[])[] =>
  needs.map((missing) => needs.filter((need) => need !== missing));

describe('with a role for only the namespace prefix', () => {
  it.each(Object.entries(uses))('a client can use every operation of: %s', async (_, use) => {
    await using conclave = await etcd.as('tenant');
    await use(conclave);
  });

  it.each(Object.entries(usesOfPath))(
    '%s on a path outside the namespace is rejected',
    async (feature, use) => {
      await using conclave = await etcd.as('tenant');
      await expect(use(conclave, `/beside/${feature}`)).rejects.toThrow(AuthError);
    },
  );

  it('connecting to another namespace fails with a message that names the denied key', async () => {
    for (const namespace of ['other', 'tenant2', 'tenan'])
      await expect(etcd.as('tenant', { namespace })).rejects.toMatchObject({
        code: 'AUTH',
        message: expect.stringContaining(`"${namespace}/session/`) as string,
      });
  });

  it('the store client cannot read, write or watch keys outside the namespace', async () => {
    await using conclave = await etcd.as('tenant');
    const { store } = conclave;
    await etcd.user('neighbour', { readwrite: ['neighbour/'] });
    const key = 'neighbour/lock/m/1';
    const watched = store.watch(key)[Symbol.asyncIterator]().next();
    const attempts = [store.get(key), store.put(key, ''), store.remove(key), watched];
    await Promise.all(attempts.map((attempt) => expect(attempt).rejects.toThrow(AuthError)));
  });

  it('etcd before 3.4.42 does not check permissions in a nested transaction, which bypasses every role', async () => {
    await using conclave = await etcd.as('tenant');
    const key = 'elsewhere/forged';
    const nested = conclave.store.txn({ then: [txn({ then: [put(key, 'by the tenant')] })] });
    // This fails on an etcd that has the fix. In that case, review docs/operations/security.md.
    await expect(nested).resolves.toMatchObject({ succeeded: true });
    expect(await etcd.cluster.etcdctl('get', '--print-value-only', key)).toBe('by the tenant\n');
  });
});

describe('docs/operations/security.md', () => {
  const needs = documentedNeeds('permission-table');

  it('lists the prefixes of every feature, except those that need the whole namespace', () => {
    expect([...needs.keys(), 'list'].sort()).toEqual(Object.keys(uses).sort());
  });

  it.each([...needs])('lists sufficient prefixes for: %s', async (feature, below) => {
    await useWith({ below }, uses[feature]!);
  });

  it.each([...needs])('lists no unnecessary prefixes for: %s', async (feature, below) => {
    for (const less of withoutEach(below))
      await expect(useWith({ below: less }, uses[feature]!), `with ${less.join()}`).rejects.toThrow(
        AuthError,
      );
  });

  it('lets users with different roles contend for a counter, with access to no other counter', async () => {
    const clients: Conclave[] = [];
    const proposals = ['sum/counter/c/'];
    for (const [user, readwrite, read] of [
      ['proposer1', proposals, []],
      ['proposer2', proposals, []],
      ['reader', [], proposals],
      ['adder', [], []],
    ] as const) {
      await etcd.user(user, {
        readwrite: ['sum/session/', 'sum/did/', 'sum/counter/c', `sum/lock/${user}/`, ...readwrite],
        read,
      });
      const client = await etcd.as(user, { namespace: 'sum' });
      await client.mutex(user).acquire(); // a key on the lease that the other users cannot write
      clients.push(client);
    }
    // Makes the second change of the reader a proposal, which it could not withdraw.
    await clients[0]!.store.put('sum/counter/c/proposal/x', '');
    for (let i = 0; i < 2; i++) await clients[2]!.counter('c').add(0);
    const sums = new Set<bigint>();
    await Promise.all(
      clients.map(async (client) => {
        for (let i = 0; i < 10; i++) sums.add(await client.counter('c').add());
        await client.close();
      }),
    );
    expect(sums).toEqual(new Set(Array.from({ length: 40 }, (_, i) => BigInt(i + 1))));
  });

  it('lets users with different roles wake each other from standby', async () => {
    const users = ['even', 'odd'];
    for (const user of users)
      await etcd.user(user, {
        readwrite: ['session/', 'did/', 'semaphore/', `lock/${user}/`].map((part) => `crowd/${part}`),
      });
    const clients = await Promise.all(
      Array.from({ length: 16 }, async (_, i) => {
        const user = users[i % 2]!;
        const client = await etcd.as(user, { namespace: 'crowd', sessionTtlMs: 60_000 });
        await client.mutex(user).tryAcquire(); // a key on the lease that the other user cannot write
        return client;
      }),
    );
    const semaphore = clients[0]!.semaphore('s');
    const tickets = async () => (await clients[0]!.store.get(prefix('crowd/semaphore/s/t/'))).kvs;
    await semaphore.resize(1);
    const holds = Promise.all(clients.map((client) => client.semaphore('s').acquire()));
    await eventually(async () => expect(await tickets()).toHaveLength(16));
    const leases = (await tickets()).map(({ lease }) => lease);

    await semaphore.resize(16);

    await holds;
    // A holder also rewrites its ticket, but only after 10 s.
    await eventually(async () => {
      expect(await tickets()).toMatchObject(leases.map((lease) => ({ lease, version: 2n })));
    }, 5_000);
    await Promise.all(clients.map((client) => client.close()));
  });

  const pathNeeds = documentedNeeds('path-permission-table');

  it.each([
    ['all', 'all', needs.get('mutex')!.map((need) => `<ns>/${need}`)],
    ['one', 'orders/42', ['<ns>/session/', '<ns>/lock/orders%2F42/']],
    ['path', { path: '/reserved' }, pathNeeds.get('mutex')!],
  ])('lets different users of a mutex role reserve, extend and unreserve: %s', async (role, place, given) => {
    const namespace = `reserve-${role}`;
    const readwrite = given.map((need) => need.replace('<ns>', namespace).replace('<path>', '/reserved'));
    const asNewUser = async <T>(use: (mutex: Mutex, conclave: Conclave) => Promise<T>): Promise<T> => {
      const user = `user${++users}`;
      await etcd.user(user, { readwrite });
      await using conclave = await etcd.as(user, { namespace });
      return await use(conclave.mutex(place), conclave);
    };
    const options = { owner: 'run-7', ttlMs: 600_000 };

    const reservation = await asNewUser((mutex) => mutex.tryReserve(options));
    expect(await asNewUser((mutex) => mutex.tryReserve(options))).toEqual(reservation);
    await asNewUser(async (mutex) => {
      expect(await mutex.tryAcquire()).toBeUndefined();
      expect(await mutex.unreserve('run-7')).toBe(true);
      expect(await mutex.tryAcquire()).toBeDefined();
    });
    for (const hasSession of [true, false]) {
      expect(await asNewUser((mutex) => mutex.tryReserve(options))).toBeDefined();
      await asNewUser(async (mutex, conclave) => {
        if (hasSession) await mutex.tryAcquire();
        expect(await Promise.all([mutex.unreserve('run-7'), conclave.close()])).toEqual([true, undefined]);
      });
    }
  });

  it('lists the prefixes of every feature that accepts a path', () => {
    expect([...pathNeeds.keys()].sort()).toEqual(Object.keys(usesOfPath).sort());
  });

  it.each([...pathNeeds])('lists exactly the necessary prefixes for a path: %s', async (feature, given) => {
    const use = (path: string) => (conclave: Conclave) => usesOfPath[feature]!(conclave, path);
    const on = (path: string, some: readonly string[]): Parameters<typeof useWith>[0] => ({
      below: some.filter((need) => need.startsWith('<ns>/')).map((need) => need.slice('<ns>/'.length)),
      elsewhere: some.filter((need) => !need.startsWith('<ns>/')).map((need) => need.replace('<path>', path)),
    });
    await useWith(on('/p/enough', given), use('/p/enough'));
    for (const less of withoutEach(given))
      await expect(useWith(on('/p/less', less), use('/p/less')), `with ${less.join()}`).rejects.toThrow(
        AuthError,
      );
  });
});
