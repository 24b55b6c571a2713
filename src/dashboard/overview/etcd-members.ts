import { weakMemo } from '../../base/collections.js';
import { isConclaveError } from '../../base/errors.js';
import { memberProbe } from '../../store/model/operations.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import { isDenied } from '../../store/request/rejections.js';
import { statusDeniedMs } from '../../store/storage-monitor.js';
import type { Store } from '../../store/store.js';
import type { EtcdMemberView, StoreView } from './views.js';

/** The status of the etcd members. There are none in memory. */
export type EtcdState = Pick<StoreView, 'members' | 'memberCount' | 'alarms'>;

/** The status at one endpoint. It has no id if the endpoint is unreachable or in another cluster. */
type MemberStatus = Omit<EtcdMemberView, 'name'> & { readonly id?: bigint };

const timeoutMs = 2_000;

/** When each client may request the status again, after etcd denied it. The alarms remain readable. */
const denialOf = weakMemo<Store, { until: number }>(() => ({ until: -Infinity }));

export const unknownEtcd: EtcdState = { members: [], alarms: [] };

/** The `error` of a member whose status is outdated. */
export const unknownStatus = 'unknown';

/**
 * Returns a state in which no member counts as healthy or as the leader, until it is read again.
 *
 * @param outage the reason why etcd does not respond. Once it responds again, the members' errors are outdated too
 */
export function unconfirmed(state: EtcdState, outage: Error | undefined): EtcdState {
  if (state === unknownEtcd) return state;
  const members = state.members.map((member) => ({
    ...member,
    error: (outage && member.error) ?? unknownStatus,
    isLeader: false,
  }));
  return { ...state, members };
}

/**
 * Queries only the configured endpoints, because the addresses that members advertise may be unreachable from
 * here. Never rejects.
 *
 * @param before the previous state. An unreachable member keeps its name, which is also the label of its metrics
 */
export async function readEtcdState(store: Store, before: EtcdState): Promise<EtcdState> {
  let statuses = await readAll(store);
  if (statuses.length === 0) return unknownEtcd;
  const [list, raised] = await Promise.all([
    store.cluster.list({ linearizable: false, timeoutMs }).catch(() => undefined),
    store.maintenance.alarms({ timeoutMs }).catch(() => undefined),
  ]);
  // The first request also opens the connection, which can use up its timeout in a busy process.
  if (list && before === unknownEtcd && statuses.some(({ id }) => id === undefined))
    statuses = await readAll(store);
  const named = (list?.members ?? []).filter(({ name }) => name !== '');
  const members = new Map<string, EtcdMemberView>(); // several endpoints may reach one member
  for (const { id, ...status } of statuses) {
    const { address } = status;
    const known =
      named.find((member) => member.id === id) ??
      before.members.find((member) => member.address === address) ??
      named.find(({ clientUrls }) => clientUrls.includes(address));
    const name = known?.name ?? address;
    if (members.get(name)?.error === undefined) members.set(name, { name, ...status });
  }
  return {
    ...before, // a failed request leaves its part unchanged
    members: [...members.values()],
    ...(list && { memberCount: list.members.length }),
    ...(raised && { alarms: [...new Set(raised.alarms.map(({ type }) => type))] }),
  };
}

async function readAll(store: Store): Promise<readonly MemberStatus[]> {
  const statuses = await Promise.all(store.endpoints.map((endpoint) => readStatus(store, endpoint)));
  return statuses.filter((status) => status !== undefined);
}

/** @returns undefined if the backend has no status */
async function readStatus(store: Store, address: string): Promise<MemberStatus | undefined> {
  if (store.runtime.now() < denialOf(store).until) return probe(store, address);
  try {
    // `errors` is omitted, because it repeats the alarms of the whole cluster.
    const { header, leader, version, dbSizeBytes, dbSizeQuotaBytes } = await store.maintenance.status({
      endpoint: address,
      timeoutMs,
    });
    if (store.identity.isOther(header.clusterId)) {
      const error = `belongs to another cluster (${header.clusterId.toString(16)})`;
      return { address, isLeader: false, version, error };
    }
    return {
      id: header.memberId,
      address,
      isLeader: header.memberId === leader,
      version,
      databaseBytes: Number(dbSizeBytes),
      ...(dbSizeQuotaBytes !== undefined && { quotaBytes: Number(dbSizeQuotaBytes) }),
      ...(leader === 0n && { error: header.clusterId === 0n ? 'not etcd' : 'no leader' }),
    };
  } catch (error) {
    if (!isDenied(error))
      return isConclaveError(error, 'UNAVAILABLE', 'AUTH') ? down(address, error) : undefined;
    denialOf(store).until = store.runtime.now() + statusDeniedMs;
    return probe(store, address);
  }
}

/** Checks that a member is up and has a leader, which needs no permission. */
async function probe({ context, runtime }: Store, address: string): Promise<MemberStatus> {
  const timeout = new AbortController();
  const timer = runtime.setTimer(timeoutMs, () => timeout.abort(), { isLimit: true });
  try {
    const options = { signal: timeout.signal, requireLeader: true };
    const { header } = await context.transport.unary(address, 'txn', memberProbe, options);
    return { id: header.memberId, address, isLeader: false };
  } catch (error) {
    return isSpaceExceeded(error) ? { address, isLeader: false } : down(address, error);
  } finally {
    timer.cancel();
  }
}

function down(address: string, error: unknown): MemberStatus {
  const text = error instanceof Error ? error.message : '';
  return {
    address,
    isLeader: false,
    error: /certificate|password|no leader|belongs to/.test(text) ? text : 'unreachable',
  };
}
