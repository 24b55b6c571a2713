import type { CallOptions } from '../request/caller.js';
import type { Endpoints } from '../request/endpoints.js';
import type { AdminTransport } from '../transport.js';
import type { AdminCaller } from './admin-caller.js';
import type { ClusterMember, MembersResult } from './admin-calls.js';

/**
 * The reason why an advertised address is not used.
 *
 * - `unusable`: it is not `http(s)://host:port`, or it is unencrypted although certificates are configured.
 * - `other-scheme`: it uses `http` while the current endpoints use `https`, or the reverse.
 * - `other-cluster`: a member of a different cluster responds at this address.
 * - `no-answer`: no advertised address responded, so the endpoints were left unchanged.
 */
export type IgnoredReason = 'unusable' | 'other-scheme' | 'other-cluster' | 'no-answer';

export interface IgnoredEndpoint {
  readonly endpoint: string;
  readonly reason: IgnoredReason;
}

export interface SyncedEndpoints extends MembersResult {
  /** The endpoints in use after the call. They may include endpoints that did not respond during the call. */
  readonly endpoints: readonly string[];
  readonly ignored: readonly IgnoredEndpoint[];
}

/** How long to wait for an address to respond. */
const probeMs = 2_000;

type ProbeResult = 'responsive' | 'silent' | 'unusable' | 'other-scheme' | 'other-cluster';

interface Parts {
  readonly caller: AdminCaller;
  readonly admin: AdminTransport;
  readonly endpoints: Endpoints;
}

/** Replaces `endpoints` with the usable addresses that the members advertise. */
export async function syncEndpoints(
  { caller, admin, endpoints }: Parts,
  { header, members }: MembersResult,
  options: CallOptions,
): Promise<SyncedEndpoints> {
  const schemes = new Set(endpoints.all.map(schemeOf));
  const clusterId = header.clusterId || (caller.identity.id ?? 0n); // `etcd grpc-proxy` sends no header
  const probe = async (endpoint: string): Promise<ProbeResult> => {
    if (!canAdmit(admin, endpoint)) return 'unusable';
    // Switching from `https` to `http` would send the password in plain text.
    if (!schemes.has(schemeOf(endpoint))) return 'other-scheme';
    const timeoutMs = Math.min(probeMs, options.timeoutMs ?? Infinity);
    return caller.send('maintenance.status', {}, { ...options, endpoint, timeoutMs }).then(
      (status) => (status.header.clusterId === clusterId ? 'responsive' : 'other-cluster'),
      () => 'silent',
    );
  };
  const probed = await Promise.all(
    advertised(members).map(async (endpoint) => ({ endpoint, result: await probe(endpoint) })),
  );
  options.signal?.throwIfAborted();
  const isReachable = probed.some(({ result }) => result === 'responsive');
  const usable = probed.filter(({ result }) => result === 'responsive' || result === 'silent');
  // A stray member advertises only itself, and would then be its own majority.
  const next = new Set([...usable.map(({ endpoint }) => endpoint), ...caller.identity.awaitedEndpoints]);
  if (isReachable) endpoints.replace([...next]);
  const ignored = probed.flatMap(({ endpoint, result }): IgnoredEndpoint[] => {
    if (result === 'responsive') return [];
    if (result !== 'silent') return [{ endpoint, reason: result }];
    return isReachable ? [] : [{ endpoint, reason: 'no-answer' }];
  });
  return { header, members, endpoints: endpoints.all, ignored };
}

/**
 * Returns the addresses of the members that serve clients. A member without a name has not started, and a
 * learner rejects almost all requests.
 */
function advertised(members: readonly ClusterMember[]): readonly string[] {
  const voting = members.filter(({ name, isLearner }) => name !== '' && !isLearner);
  return [...new Set(voting.flatMap(({ clientUrls }) => clientUrls))];
}

function canAdmit(admin: AdminTransport, endpoint: string): boolean {
  try {
    admin.admit(endpoint);
    return true;
  } catch {
    return false;
  }
}

function schemeOf(endpoint: string): string {
  return endpoint.slice(0, endpoint.indexOf(':'));
}
