import { join } from 'node:path';
import { expect } from 'vitest';

import { type Conclave, connect } from '../../../src/index.js';
import type { Header } from '../../../src/store/model/results.js';
import { Cluster } from './cluster.js';
import type { EtcdVersion } from './etcd-version.js';
import { Proxy } from './proxy.js';

/**
 * What a client finds when it reconnects. The cluster id and the Raft term are always unchanged.
 *
 * - `behind`: no revision bump, so the revision is lower than the last one before the restore.
 * - `overtaken`: no revision bump, but other writes have already taken the revision past that one.
 * - `bumped`: the runbook's `--bump-revision` and `--mark-compacted`, which need etcd 3.5.10 or later.
 */
export type RestoreKind = 'behind' | 'overtaken' | 'bumped';

export const restoreKinds: readonly RestoreKind[] = ['behind', 'overtaken', 'bumped'];

/** The number of revisions between the two histories, which is more than the clients write while they reconnect. */
const gap = 200n;

/** A single etcd member that can be restored from a snapshot while its clients keep running. */
export class RestorableEtcd implements AsyncDisposable {
  /** The endpoints for the clients under test. They are unreachable during a restore. */
  readonly endpoints: readonly string[];
  readonly #cluster: Cluster;
  readonly #proxy: Proxy;
  readonly #snapshot: string;

  private constructor(cluster: Cluster, proxy: Proxy) {
    this.endpoints = [proxy.endpoint];
    this.#cluster = cluster;
    this.#proxy = proxy;
    this.#snapshot = join(cluster.directory(0), '..', 'snapshot.db');
  }

  static async start(version: EtcdVersion): Promise<RestorableEtcd> {
    const cluster = await Cluster.start({ version });
    return new RestorableEtcd(cluster, await Proxy.start(cluster.endpoints[0]!));
  }

  /** Saves the snapshot, and then advances the revision, so that everything written later is far ahead of it. */
  async save(): Promise<void> {
    await this.#cluster.etcdctl('snapshot', 'save', this.#snapshot);
    await using direct = await this.#connect();
    await advanceTo(direct, (await headerOf(direct)).revision + gap);
  }

  /**
   * Restores the snapshot, and resolves when the clients can reconnect.
   *
   * @param beforeReconnect runs first on the restored cluster, with a client that is closed afterward. Unless the
   *   revision is bumped, its writes get revisions that the other clients have already seen.
   */
  async restore(kind: RestoreKind, beforeReconnect?: (direct: Conclave) => Promise<unknown>): Promise<void> {
    await this.#proxy.set('refuse');
    const before = await this.#header();
    const bump = [`--bump-revision=${before.revision + 1_000_000n}`, '--mark-compacted'];
    await this.#cluster.restore(this.#snapshot, kind === 'bumped' ? bump : []);
    {
      await using direct = await this.#connect();
      await beforeReconnect?.(direct);
      if (kind === 'overtaken') await advanceTo(direct, before.revision + gap);
    }
    const after = await this.#header();
    expect([after.clusterId, after.raftTerm]).toEqual([before.clusterId, before.raftTerm]);
    expect(after.revision < before.revision, 'the revision went back').toBe(kind === 'behind');
    await this.#proxy.set('pass');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#proxy[Symbol.asyncDispose]();
    await this.#cluster.dispose();
  }

  async #header(): Promise<Header> {
    await using direct = await this.#connect();
    return await headerOf(direct);
  }

  #connect(): Promise<Conclave> {
    return connect({ endpoints: this.#cluster.endpoints });
  }
}

const fillerKey = 'restore-rig/filler';

async function headerOf({ store }: Conclave): Promise<Header> {
  return (await store.get(fillerKey)).header;
}

async function advanceTo({ store }: Conclave, revision: bigint): Promise<void> {
  while ((await store.put(fillerKey, '')).header.revision < revision);
}
