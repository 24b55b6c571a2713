import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';

import type { Conclave } from '../../src/client/conclave.js';
import { connect } from '../../src/client/connect.js';
import type { Election } from '../../src/election/election.js';
import { put } from '../../src/store/model/operations.js';
import { Cluster } from '../support/rig/cluster.js';
import { GoBuild, type GoProgram } from '../support/rig/go-program.js';
import { pollOptions } from '../support/rig/timeouts.js';
import { LeaderObserver, untilCandidates } from './leader-observer.js';

const guardMs = 60_000;
let go: GoBuild;
let cluster: Cluster;
let one: Conclave;
let other: Conclave;
let path: string;
let election: Election;

beforeAll(async () => {
  go = await GoBuild.make();
  cluster = await Cluster.start({ members: 3 });
  one = await connect({ endpoints: cluster.endpoints, sessionTtlMs: 60_000 });
  other = await connect({ endpoints: cluster.endpoints, sessionTtlMs: 60_000 });
}, 5 * guardMs);

afterAll(async () => {
  await one.close();
  await other.close();
  await cluster.dispose();
  await go[Symbol.asyncDispose]();
});

beforeEach((context) => {
  if (go.lacks !== undefined) context.skip(go.lacks);
  path = `interop/${randomUUID()}`;
  election = one.election({ path });
});

const candidate = (value: string, ttlSeconds = 60): GoProgram =>
  go.start(cluster.endpoints, ttlSeconds, 'elect', path, value);

describe('an election shared with a Go program', { timeout: 2 * guardMs }, () => {
  it('reports every value that a Go leader proclaims, and elects Conclave only after Go resigns', async () => {
    await using observer = new LeaderObserver(other.election({ path }));
    await observer.until(undefined);
    await using theirs = candidate('gopher');
    const { key, fencingToken } = await theirs.holds();
    expect(await election.leader()).toEqual({ key, fencingToken, value: 'gopher' });
    await observer.until('gopher');
    const next = election.campaign('ours');
    await untilCandidates(election, 'gopher', 'ours');
    expect(await theirs.request('proclaim mole')).toBe('proclaimed');
    await observer.until('mole');
    await expect(election.campaign('hasty', { timeoutMs: 50 })).rejects.toMatchObject({
      code: 'WAIT_TIMEOUT',
    });

    expect(await theirs.request('release')).toBe('released');
    await using leadership = await next;
    expect(leadership.fencingToken).toBeGreaterThan(fencingToken);
    await observer.until('ours');
    expect(observer.values).toEqual([undefined, 'gopher', 'mole', 'ours']);
  });

  it('elects Conclave when the lease of a killed Go leader expires', async () => {
    await using theirs = candidate('gopher', 2);
    const { key } = await theirs.holds();
    const next = election.campaign('ours');
    await untilCandidates(election, 'gopher', 'ours');
    await theirs.kill();
    await using leadership = await next;
    expect((await one.store.get(key)).count).toBe(0);
    expect(await one.store.txn({ if: leadership.guard() })).toMatchObject({ succeeded: true });
  });

  it('shows every Conclave value unchanged to a Go observer', async () => {
    await using observer = go.start(cluster.endpoints, 60, 'observe', path);
    const leadership = await election.campaign('ours: {"v":1}');
    const { key, fencingToken } = leadership;
    const leaderLine = (value: string): string => `leader ${key} ${fencingToken} ${value}`;
    expect(await observer.lines(1)).toEqual([leaderLine('ours: {"v":1}')]);
    await leadership.proclaim('ours still');
    expect(await observer.lines(2)).toContain(leaderLine('ours still'));
    await leadership.resign();
    await using theirs = candidate('gopher');
    const held = await theirs.holds();
    expect((await observer.lines(3)).at(-1)).toBe(`leader ${held.key} ${held.fencingToken} gopher`);
  });

  it('elects a waiting Go candidate only after Conclave resigns', async () => {
    const leadership = await election.campaign('ours');
    await using theirs = candidate('gopher');
    await untilCandidates(election, 'ours', 'gopher');
    await leadership.proclaim('ours still');
    expect(theirs.output).toEqual([]);
    await leadership.resign();
    const { key } = await theirs.holds();
    expect(await election.leader()).toMatchObject({ key, value: 'gopher' });
  });

  it('elects a waiting Go candidate when the Conclave lease ends, and rejects later Conclave writes', async () => {
    await using session = await one.withSession({ ttlMs: 60_000 });
    const leadership = await session.election({ path }).campaign('ours');
    const guard = leadership.guard();
    await using theirs = candidate('gopher');
    await untilCandidates(election, 'ours', 'gopher');
    await one.store.lease.revoke(session.leaseId);
    await theirs.holds();
    const late = { if: guard, then: [put(`mark/${path}`, 'late')] };
    expect(await one.store.txn(late)).toMatchObject({ succeeded: false });
    await expect(leadership.proclaim('late')).rejects.toMatchObject({ code: 'HOLD_LOST' });
    expect(await election.leader()).toMatchObject({ value: 'gopher' });
  });

  it('elects Go and Conclave candidates in order of arrival', async () => {
    const first = await election.campaign('1');
    await using second = candidate('2');
    await untilCandidates(election, '1', '2');
    const third = other.election({ path }).campaign('3');
    await untilCandidates(election, '1', '2', '3');
    await using fourth = candidate('4');
    await untilCandidates(election, '1', '2', '3', '4');
    await using observer = new LeaderObserver(election);
    await observer.until('1');

    await first.resign();
    await second.holds();
    await observer.until('2');
    await second.request('release');
    const leadership = await third;
    expect(fourth.output).toEqual([]);
    await leadership.resign();
    await fourth.holds();
    await fourth.request('release');
    await observer.until(undefined);
    expect(observer.values).toEqual(['1', '2', '3', '4', undefined]);
    const tokens = observer.seen.slice(0, 4).map(({ leader }) => leader!.fencingToken);
    expect(tokens).toEqual([...tokens].sort((a, b) => (a < b ? -1 : 1)));
  });

  it('rejects a guarded write from a deposed Go leader', async () => {
    await using theirs = candidate('gopher');
    const { key } = await theirs.holds();
    await one.store.remove(key); // simulates a force-release by an operator
    await using leadership = await election.campaign('ours');
    expect(await theirs.request(`write mark/${path} theirs`)).toBe('written false');
    await leadership.commit([put(`mark/${path}`, 'ours')]);
    await vi.waitFor(
      async () => expect(await election.leader()).toMatchObject({ value: 'ours' }),
      pollOptions,
    );
  });
});
