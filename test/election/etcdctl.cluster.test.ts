import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';

import type { Conclave } from '../../src/client/conclave.js';
import { connect } from '../../src/client/connect.js';
import type { Election } from '../../src/election/election.js';
import { Cluster } from '../support/rig/cluster.js';
import { EtcdctlCandidate, EtcdctlObserver } from '../support/rig/etcdctl-program.js';
import { LeaderObserver, untilCandidates } from './leader-observer.js';

let cluster: Cluster;
let conclave: Conclave;
let path: string;
let election: Election;

beforeAll(async () => {
  cluster = await Cluster.start();
  conclave = await connect({ endpoints: cluster.endpoints, sessionTtlMs: 60_000 });
});

afterAll(async () => {
  await conclave.close();
  await cluster.dispose();
});

beforeEach(() => {
  path = randomUUID();
  election = conclave.election({ path });
});

describe('a path shared with etcdctl elect', () => {
  it('reports etcdctl as the leader, and elects Conclave when etcdctl resigns', async () => {
    await using observer = new LeaderObserver(election);
    await observer.until(undefined);
    await using theirs = new EtcdctlCandidate(cluster.endpoints, path, 'theirs');
    const [key] = await theirs.leads();
    expect(await election.leader()).toMatchObject({ key, value: 'theirs' });
    const next = election.campaign('ours');
    await untilCandidates(election, 'theirs', 'ours');
    await theirs.interrupt();
    await using leadership = await next;
    expect(leadership.value).toBe('ours');
    await observer.until('ours');
    expect(observer.values).toEqual([undefined, 'theirs', 'ours']);
  });

  it('shows a Conclave leader to etcdctl, and elects etcdctl only after Conclave resigns', async () => {
    await using observer = new EtcdctlObserver(cluster.endpoints, path);
    const leadership = await election.campaign('ours');
    expect(await observer.lines(2)).toEqual([leadership.key, 'ours']);
    await using theirs = new EtcdctlCandidate(cluster.endpoints, path, 'theirs');
    await untilCandidates(election, 'ours', 'theirs');
    await leadership.proclaim('ours still');
    expect((await observer.lines(4)).slice(2)).toEqual([leadership.key, 'ours still']);
    expect(theirs.output).toBe('');
    await leadership.resign();
    const held = await theirs.leads();
    expect((await observer.lines(6)).slice(4)).toEqual(held);
    expect(held[1]).toBe('theirs');
    await theirs.interrupt();
    expect(await election.leader()).toBeUndefined();
  });
});
