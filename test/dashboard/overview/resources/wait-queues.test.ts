import { describe, expect, it } from 'vitest';
import type { LockView } from '../../../../src/dashboard/overview/views.js';
import { createUi } from '../../../../src/dashboard/ui/index.js';
import { observeAll, type ObservedEntry, readStatuses } from '../../../../src/client/observe-wait-queues.js';
import type { WaitQueueKind } from '../../../../src/index.js';
import { visitsDuring } from '../../../support/visits.js';
import { fixtureForEach, times } from '../fixture.js';

const fixture = fixtureForEach();
const delayed = { lockDelayMs: 300_000 };

/** Reads a lock's page, and checks that the command line agrees with it. */
async function shown(name: string, kind: WaitQueueKind = 'mutex'): Promise<LockView> {
  await fixture.world.advance(1_000);
  const { line } = await fixture.read({ view: 'line', thing: { namespace: 'conclave', kind, name } });
  const listed = (await observeAll(fixture.viewer, { kind })).find((each) => each.name === name);
  const statuses = ({ holders, waiters }: LockView | ObservedEntry): unknown =>
    [holders, waiters].map((all) => all.map((t) => [t.key, t.multiLock, t.waitsFor, t.mayBeWaiting]));
  expect(statuses(listed!)).toEqual(statuses(line));
  const inspected = await readStatuses(fixture.viewer, kind, name);
  for (const { fencingToken, multiLock, waitsFor, mayBeWaiting } of [
    ...listed!.holders,
    ...listed!.waiters,
  ].slice(0, listed!.holders.length || 1))
    expect(inspected.get(fencingToken) ?? {}).toEqual({ multiLock, waitsFor, mayBeWaiting });
  return line;
}

async function request(path: string, action?: object): Promise<[number, string]> {
  await using ui = createUi(fixture.viewer, { allowChanges: true });
  const init = action && { method: 'POST', headers: { 'x-conclave': '1' }, body: JSON.stringify(action) };
  const response = await fixture.world.run(ui.fetch(new Request(`http://localhost/${path}`, init)));
  return [response.status, await response.text()];
}

it('reads only one page of many locks for the first entry of a list, and no other lock for a status', async () => {
  await fixture.putKeys(
    times(1_200, (i) => `conclave/lock/m${i}/1`),
    'etcdctl',
  );
  await fixture.api.mutex('own').acquire();
  const { viewer, world } = fixture;
  const startsOf = async (work: () => Promise<unknown>): Promise<readonly string[]> =>
    (await visitsDuring(world, work)).flatMap(({ visits }) => visits.map(({ from }) => from));

  expect(await startsOf(() => viewer.list().next())).toEqual(['conclave/lock/']);
  const others = (await startsOf(() => readStatuses(viewer, 'mutex', 'own'))).filter(
    (key) => !key.includes('own'),
  );
  expect(others).toEqual([]);
});

it.each(['conclave/delay/', 'conclave/lock/b/'])(
  'reads a status with a role that lacks %s',
  async (denied) => {
    await fixture.api.multiLock(['a', 'b']).acquire();
    fixture.world.deny(fixture.viewer, denied);
    expect((await readStatuses(fixture.viewer, 'mutex', 'a')).size).toBe(1);
  },
);

describe('a lock delay', () => {
  it('makes the first ticket a waiter until it has elapsed', async () => {
    await fixture.api.mutex('m', delayed).acquire();
    await fixture.wait(fixture.worker.mutex('m', delayed).acquire());
    expect(await shown('m')).toMatchObject({ holderCount: 1, waiterCount: 1 });
    await fixture.viewer.forceRelease('mutex', 'm');

    expect(await shown('m')).toMatchObject({
      holders: [],
      waiters: [{ holder: { name: 'worker' }, waitsFor: { reason: 'lock-delay', names: ['m'] } }],
    });
    const [, metrics] = await request('metrics');
    expect(metrics).toMatch(/^conclave_lock_holders\{.*"mutex".*\} 0$/m);
    expect(metrics).toMatch(/^conclave_lock_waiters\{.*"mutex".*\} 1$/m);
    await fixture.world.advance(60_000);
    expect(await fixture.problems()).toEqual([expect.stringMatching(/worker .* lock m.* lock delay/)]);

    await fixture.world.advance(240_000);
    expect(await shown('m')).toMatchObject({ holders: [{ holder: { name: 'worker' } }], waiters: [] });
  });

  it('does not hide a holder that ignores it', async () => {
    await fixture.api.mutex('m', delayed).acquire();
    await fixture.viewer.forceRelease('mutex', 'm');
    const hold = await fixture.worker.mutex('m').acquire();
    expect(await shown('m')).toMatchObject({ holderCount: 1 });
    await hold.release();

    await fixture.api.mutex('m', delayed).tryAcquire(); // starts the delay
    await fixture.worker.mutex('m').acquire();
    await fixture.world.advance(20_000);
    expect(await shown('m')).toMatchObject({ holderCount: 1 });
    await fixture.world.advance(delayed.lockDelayMs);
  });

  it('costs no requests while none is running', async () => {
    await fixture.api.mutex('m', delayed).acquire();
    await fixture.read({ view: 'home' });
    const requests = await visitsDuring(fixture.world, () => fixture.world.advance(31_000));
    const starts = requests.flatMap(({ visits }) => visits.map(({ from }) => from));
    expect(starts).toContain('conclave/lock/');
    expect(starts).not.toContain('conclave/delay/');
  });

  it('of one name delays all names of a multi-lock', async () => {
    await fixture.api.mutex('b', delayed).acquire();
    await fixture.wait(fixture.worker.multiLock(['a', 'b'], delayed).acquire());
    await fixture.viewer.forceRelease('mutex', 'b');
    expect(await shown('a')).toMatchObject({
      holders: [],
      waiters: [{ waitsFor: { reason: 'lock-delay', names: ['b'] } }],
    });
    await fixture.world.advance(delayed.lockDelayMs);
    expect(await shown('a')).toMatchObject({ holderCount: 1 });
  });
});

describe('a multi-lock', () => {
  it('waits until it is first for all its names', async () => {
    const hold = await fixture.api.mutex('b/1').acquire();
    await fixture.wait(fixture.worker.multiLock(['c', 'b/1', 'a']).acquire());
    const multiLock = ['a', 'b/1', 'c'];
    expect(await shown('a')).toMatchObject({
      holders: [],
      waiters: [{ multiLock, waitsFor: { reason: 'multi-lock', names: ['b/1'] } }],
    });
    const { rows } = (await fixture.read({ view: 'processes', search: 'worker' })).page;
    expect(rows).toMatchObject([{ holdCount: 0, waitCount: 3 }]);
    await fixture.world.advance(60_000);
    expect(await fixture.causes()).toEqual(['lock-wait b/1 > lock-wait a > lock-wait c']);

    await hold.release();
    expect(await shown('a')).toMatchObject({ holders: [{ multiLock }], waiters: [] });
  });

  it('is not confused with mutexes that one process acquires together', async () => {
    await fixture.api.mutex('m0').acquire();
    await fixture.wait(Promise.all([0, 1, 2, 3, 4, 5].map((i) => fixture.worker.mutex(`m${i}`).acquire())));
    const { rows } = (await fixture.read({ view: 'locks' })).page;
    expect(rows.map(({ holders }) => holders.map(({ multiLock }) => multiLock))).toEqual(
      rows.map(() => [undefined]),
    );
  });
});

it('marks the permits beyond a lowered limit that no process has confirmed', async () => {
  await fixture.api.semaphore('s').resize(2);
  const hold = await fixture.api.semaphore('s').acquire();
  for (const client of [fixture.worker, fixture.viewer]) await fixture.wait(client.semaphore('s').acquire());
  await fixture.api.semaphore('s').resize(1);
  await hold.release();
  await fixture.world.advance(20_000);
  const { holders } = await shown('s', 'semaphore');
  expect(holders.map(({ holder, mayBeWaiting }) => [holder?.name, mayBeWaiting])).toEqual([
    ['worker', undefined],
    ['viewer', true],
  ]);
});

describe('an election with priorities', () => {
  it('shows the longest wait, although that candidate is not next', async () => {
    await fixture.api.election('e').campaign('v');
    await fixture.wait(fixture.worker.election('e').campaign('v'));
    await fixture.world.advance(100_000);
    await fixture.wait(fixture.viewer.election('e').campaign('v', { priority: 5 }));

    const { waiters, oldestSince } = await shown('e', 'election');
    expect(waiters).toMatchObject([{ holder: { name: 'viewer' }, priority: 5 }, { since: oldestSince }]);
    expect(oldestSince).toBeDefined();
    const { summary } = await fixture.read({ view: 'home' });
    expect(summary.namespaces[0]?.lines).toMatchObject([{ oldestSince }]);
  });

  it('has no leader while its first candidate has yet to yield', async () => {
    await fixture.putKeys(['conclave/election/e/1'], JSON.stringify({ v: 1, value: 'low' }));
    const better = { v: 1, value: 'high', priority: 5, joined: '1' };
    await fixture.putKeys(['conclave/election/e/2.1'], JSON.stringify(better));
    expect(await shown('e', 'election')).toMatchObject({
      holders: [],
      waiters: [{ waitsFor: { reason: 'yield' } }, { value: 'high' }],
    });
  });
});

describe('a release request', () => {
  const ask = ({ namespace, kind, name, holders }: LockView): Promise<[number, string]> => {
    const fencingTokens = holders.map(({ fencingToken }) => fencingToken);
    return request('do', { do: 'ask', thing: { namespace, kind, name }, reason: 'deploy', fencingTokens });
  };

  it('does not reach a leader that took over later', async () => {
    const first = await fixture.api.election('e').campaign('v');
    const campaign = fixture.worker.election('e').campaign('v');
    const screen = await shown('e', 'election');
    await first.release();
    const second = await campaign;

    expect(await ask(screen)).toEqual([409, expect.stringContaining('Nothing was changed')]);
    await fixture.world.settle();
    expect(second.releaseRequested.aborted).toBe(false);
  });

  it('reaches only those readers that were shown and still hold', async () => {
    const gone = await fixture.api.rwLock('l').read.acquire();
    const stays = await fixture.worker.rwLock('l').read.acquire();
    const screen = await shown('l', 'rwLock');
    await gone.release();
    const later = await fixture.api.rwLock('l').read.acquire();

    expect(await ask(screen)).toEqual([200, expect.stringContaining('Asked worker to release l. 1 other')]);
    await fixture.world.settle();
    expect([stays, later].map(({ releaseRequested }) => releaseRequested.aborted)).toEqual([true, false]);
  });

  it.each<[unknown]>([[7n], [[7]]])('of the library rejects the fencingTokens %o', async (fencingTokens) => {
    const options = { fencingTokens: fencingTokens as bigint[] };
    await expect(fixture.viewer.requestRelease('mutex', 'm', options)).rejects.toThrow(/fencingTokens must/);
  });

  it.each([[undefined], [[]], ['7'], [[7]], [['7x']]])(
    'is rejected with the fencingTokens %j',
    async (fencingTokens) => {
      const thing = { namespace: 'conclave', kind: 'mutex', name: 'm' };
      expect(await request('do', { do: 'ask', thing, reason: 'deploy', fencingTokens })).toEqual([
        400,
        expect.stringContaining('fencingTokens'),
      ]);
    },
  );
});

it('lists locks by the time held, across pages', async () => {
  await fixture.api.mutex('reserved').tryReserve({ owner: 'run-7', ttlMs: 3_600_000 });
  await fixture.world.advance(1_000);
  const batch = times(120, (i) => `m${100 + i}`);
  await Promise.all(batch.map((name) => fixture.api.mutex(name).acquire()));
  await fixture.world.advance(1_000);
  await fixture.api.mutex('b').acquire();
  await fixture.wait(fixture.worker.multiLock(['a', 'b']).acquire());

  const { page } = await fixture.read({ view: 'locks', sort: 'held' });
  const rest = (await fixture.read({ view: 'locks', sort: 'held', after: page.next! })).page;
  expect([...page.rows, ...rest.rows].map(({ name }) => name)).toEqual(['reserved', ...batch, 'b', 'a']);
  await expect(fixture.read({ view: 'queues', sort: 'held' })).rejects.toThrow('sort');
});
