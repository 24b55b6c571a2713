import { setTimeout as delay } from 'node:timers/promises';

/** Runs `etcdctl` with the certificates and the login that the cluster needs, and resolves with its output. */
export type Etcdctl = (...args: string[]) => Promise<string>;

interface MemberHash {
  readonly Endpoint: string;
  readonly HashKV: {
    readonly header: { readonly cluster_id: number; readonly revision: number };
    readonly hash: number;
    readonly compact_revision: number;
  };
}

/**
 * Checks that the members of each cluster among `endpoints` have the same hash at one revision. It does not depend
 * on the library under test.
 *
 * @param timeoutMs how long a member may lag, or be unable to respond
 * @throws if they differ, or if a member does not report its hash
 */
export async function checkSameHashes(
  etcdctl: Etcdctl,
  endpoints: readonly string[],
  timeoutMs = 30_000,
): Promise<void> {
  if (endpoints.length < 2) return;
  const end = performance.now() + timeoutMs;
  for (;;) {
    try {
      await compare(etcdctl, endpoints);
      return;
    } catch (error) {
      if (performance.now() > end) throw error;
    }
    await delay(100);
  }
}

async function compare(etcdctl: Etcdctl, endpoints: readonly string[]): Promise<void> {
  const latest = await hashesOf(etcdctl, endpoints, 0);
  for (const members of Map.groupBy(latest, ({ HashKV }) => HashKV.header.cluster_id).values()) {
    if (areSame(members)) continue;
    // Clients may still write. The highest revision also exposes a member that has skipped the last write.
    const revision = Math.max(...members.map(({ HashKV }) => HashKV.header.revision));
    const addresses = members.map(({ Endpoint }) => Endpoint);
    const hashes = await hashesOf(etcdctl, addresses, revision).catch((cause: unknown) => {
      throw divergence(members, cause);
    });
    if (!areSame(hashes)) throw divergence(hashes);
  }
}

async function hashesOf(
  etcdctl: Etcdctl,
  endpoints: readonly string[],
  revision: number,
): Promise<MemberHash[]> {
  const options = [`--endpoints=${endpoints.join(',')}`, `--rev=${revision}`, '--write-out=json'];
  return JSON.parse(await etcdctl('endpoint', 'hashkv', ...options)) as MemberHash[];
}

function areSame(members: readonly MemberHash[]): boolean {
  return new Set(members.map(({ HashKV }) => `${HashKV.hash} ${HashKV.compact_revision}`)).size === 1;
}

function divergence(members: readonly MemberHash[], cause?: unknown): Error {
  const states = members.map(
    ({ Endpoint, HashKV: { header, hash, compact_revision: compacted } }) =>
      `${Endpoint} has hash ${hash} (revision ${header.revision}, compacted at ${compacted})`,
  );
  return new Error(`the members of etcd have diverged: ${states.join(', ')}`, { cause });
}
