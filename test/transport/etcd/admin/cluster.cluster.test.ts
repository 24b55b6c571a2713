import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';

import { AlreadyExistsError, InvalidRequestError, NotFoundError } from '../../../../src/base/errors.js';
import type { ClusterMember } from '../../../../src/store/admin/admin-calls.js';
import { Cluster } from '../../../support/rig/cluster.js';
import { Member } from '../../../support/rig/member.js';
import { pollOptions } from '../../../support/rig/timeouts.js';
import { reservePorts, refusingEndpoint } from '../../../support/rig/ports.js';
import { storeOn } from './fixture.js';

const unknownId = 42n;
let cluster: Cluster;
let endpoint: string;

beforeAll(async () => {
  cluster = await Cluster.start();
  endpoint = cluster.endpoints[0]!;
});
afterAll(() => cluster.dispose());

describe('a learner', () => {
  it('is added, started, promoted and removed', async () => {
    // Use a separate cluster, because a failure here can leave it without a quorum.
    await using growing = await Cluster.start();
    const [first] = growing.endpoints;
    await using store = storeOn(growing.endpoints);
    const [client = 0, peer = 0] = await reservePorts(2);
    const peerUrl = `http://127.0.0.1:${peer}`;
    const { members: before } = await store.cluster.list();
    expect(before).toMatchObject([{ name: 'm0', clientUrls: [first], isLearner: false }]);

    const added = await store.cluster.add([peerUrl], { isLearner: true });
    expect(added.member).toMatchObject({ name: '', peerUrls: [peerUrl], clientUrls: [], isLearner: true });
    expect(added.members).toHaveLength(2);
    expect(added.header.clusterId).toBeGreaterThan(0n);
    const { id } = added.member;
    await expect(store.cluster.add([peerUrl])).rejects.toThrow(AlreadyExistsError);
    // The learner has not started yet.
    await expect(store.cluster.promote(id)).rejects.toThrow(InvalidRequestError);

    await using learner = started(client, peer, before);
    const find = async (): Promise<ClusterMember | undefined> =>
      (await store.cluster.list()).members.find((member) => member.id === id);
    await vi.waitFor(async () => expect(await find()).toMatchObject({ name: 'learner' }), pollOptions);
    expect(learner.running).toBe(true);

    const synced = await store.cluster.sync();
    expect(synced.endpoints, 'a learner serves nearly nothing').toEqual([first]);

    await vi.waitFor(() => store.cluster.promote(id), pollOptions);
    expect(await find()).toMatchObject({ isLearner: false });
    await expect(store.cluster.promote(id)).rejects.toThrow(InvalidRequestError);
    await vi.waitFor(async () => expect((await store.cluster.sync()).endpoints).toHaveLength(2), pollOptions);
    expect(store.endpoints).toContain(`http://127.0.0.1:${client}`);

    await store.maintenance.moveLeader(before[0]!.id); // removing the leader would cause an election
    await store.cluster.remove(id);
    expect(store.endpoint).toBe(first);
    expect(await find()).toBeUndefined();
    await store.cluster.sync();
    expect(store.endpoints).toEqual([first]);
    await store.put('after', 'wards');
  });
});

describe('a member', () => {
  // Use a single-member cluster: with two members, the other one could fail to reach the new peer URL and
  // lose quorum. A learner is not suitable either, because etcd 3.4 lists an updated learner as a voter.
  it('can have its peer URLs updated', async () => {
    await using store = storeOn(cluster.endpoints);
    const [elsewhere = 0] = await reservePorts(1);
    const [{ id, peerUrls }] = (await store.cluster.list()).members as [ClusterMember];
    const both = [...peerUrls, `http://127.0.0.1:${elsewhere}`];
    expect((await store.cluster.update(id, both)).members).toMatchObject([{ peerUrls: both }]);
    expect((await store.cluster.update(id, peerUrls)).members).toMatchObject([{ peerUrls }]);
  });
});

describe('an unknown member id', () => {
  it('is rejected with NotFoundError', async () => {
    await using store = storeOn(cluster.endpoints);
    await expect(store.cluster.remove(unknownId)).rejects.toThrow(NotFoundError);
    await expect(store.cluster.promote(unknownId)).rejects.toThrow(NotFoundError);
    await expect(store.cluster.update(unknownId, ['http://127.0.0.1:1'])).rejects.toThrow(NotFoundError);
  });
});

describe('a sync', () => {
  it('adopts the advertised endpoints without interrupting calls or watches', async () => {
    await using store = storeOn([endpoint.replace('127.0.0.1', 'localhost')]);
    const watch = store.watch('k');
    await Promise.all([watch.next(), store.put('k', 'before')]);
    const { endpoints, ignored } = await store.cluster.sync();
    expect([endpoints, ignored]).toEqual([[endpoint], []]);
    await store.put('k', 'after');
    expect((await watch.next()).value).toMatchObject({ kind: 'events' });
    await watch.return();
  });

  it('changes nothing when the advertised endpoints are unreachable', async () => {
    const refusing = await refusingEndpoint();
    await using elsewhere = await Cluster.start({ flags: [`--advertise-client-urls=${refusing}`] });
    await using store = storeOn(elsewhere.endpoints);
    const { endpoints, ignored } = await store.cluster.sync();
    expect(endpoints).toEqual(elsewhere.endpoints);
    expect(ignored).toEqual([{ endpoint: refusing, reason: 'no-answer' }]);
    await store.put('k', 'v');
  });

  it('ignores endpoints that belong to another cluster or use another scheme', async () => {
    const tls = await refusingEndpoint('https');
    await using misadvertised = await Cluster.start({
      flags: [`--advertise-client-urls=${endpoint},${tls}`],
    });
    await using store = storeOn(misadvertised.endpoints);
    const { endpoints, ignored } = await store.cluster.sync();
    expect(endpoints).toEqual(misadvertised.endpoints);
    expect(ignored).toEqual([
      { endpoint, reason: 'other-cluster' },
      { endpoint: tls, reason: 'other-scheme' },
    ]);
  });
});

/** Starts a new member that joins the existing members. */
function started(client: number, peer: number, others: readonly ClusterMember[]): Member & AsyncDisposable {
  const directory = mkdtempSync(join(tmpdir(), 'conclave-learner-'));
  const initial = [
    ...others.map(({ name, peerUrls }) => `${name}=${peerUrls[0]!}`),
    `learner=http://127.0.0.1:${peer}`,
  ];
  const member = new Member('etcd', join(directory, 'learner'), [
    '--name=learner',
    `--listen-client-urls=http://127.0.0.1:${client}`,
    `--advertise-client-urls=http://127.0.0.1:${client}`,
    `--listen-peer-urls=http://127.0.0.1:${peer}`,
    `--initial-advertise-peer-urls=http://127.0.0.1:${peer}`,
    `--initial-cluster=${initial.join(',')}`,
    '--initial-cluster-state=existing',
    '--unsafe-no-fsync',
    '--logger=zap',
    '--log-level=error',
  ]);
  member.start();
  return Object.assign(member, {
    [Symbol.asyncDispose]: async () => {
      await member.kill();
      rmSync(directory, { recursive: true, force: true });
    },
  });
}
