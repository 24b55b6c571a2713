import { isConclaveError } from '../base/errors.js';
import { isDenied } from '../store/request/rejections.js';
import { statusDeniedMs } from '../store/storage-monitor.js';
import type { Store } from '../store/store.js';
import type { EtcdMemberView, StoreView } from './views.js';

/** What the members of an etcd say of themselves. There are none in memory, or if this user may not ask. */
export type EtcdState = Pick<StoreView, 'members' | 'memberCount' | 'alarms'>;

/** What was heard at one address; without an id if that was nothing. */
type Answer = Omit<EtcdMemberView, 'name'> & { readonly id?: bigint };

const timeoutMs = 2_000;

/** When each client may request the status again, after etcd denied it. The alarms remain readable. */
const deniedUntil = new WeakMap<Store, number>();

export const unknownEtcd: EtcdState = { members: [], alarms: [] };

/**
 * Asks each address that this process was given, and no other: what members advertise may mean nothing here. Never rejects.
 *
 * @param before a member that falls silent keeps its name, which is also the label of its metrics
 */
export async function askMembers(store: Store, before: EtcdState): Promise<EtcdState> {
  let answers = await askAll(store);
  if (answers.length === 0 && !isStatusDenied(store)) return unknownEtcd;
  const [list, raised] = await Promise.all([
    store.cluster.list({ linearizable: false, timeoutMs }).catch(() => undefined),
    store.maintenance.alarms({ timeoutMs }).catch(() => undefined),
  ]);
  // The first call loads the client for administration, which on a busy machine takes all of its time.
  if (list && before === unknownEtcd && answers.some(({ id }) => id === undefined))
    answers = await askAll(store);
  const named = (list?.members ?? []).filter(({ name }) => name !== '');
  const members = new Map<string, EtcdMemberView>(); // several addresses may lead to one
  for (const { id, ...answer } of answers) {
    const { address } = answer;
    const known =
      named.find((member) => member.id === id) ??
      before.members.find((member) => member.address === address) ??
      named.find(({ clientUrls }) => clientUrls.includes(address));
    const name = known?.name ?? address;
    if (members.get(name)?.error === undefined) members.set(name, { name, ...answer });
  }
  return {
    ...before, // what was not answered stays as it was
    members: [...members.values()],
    ...(list && { memberCount: list.members.length }),
    ...(raised && { alarms: [...new Set(raised.alarms.map(({ type }) => type))] }),
  };
}

function isStatusDenied(store: Store): boolean {
  const until = deniedUntil.get(store);
  return until !== undefined && store.runtime.now() < until;
}

async function askAll(store: Store): Promise<readonly Answer[]> {
  if (isStatusDenied(store)) return [];
  const answers = await Promise.all(store.endpoints.map((endpoint) => ask(store, endpoint)));
  return answers.filter((answer) => answer !== undefined);
}

/** @returns undefined if it cannot be asked, or not by this user */
async function ask(store: Store, address: string): Promise<Answer | undefined> {
  try {
    // Not its `errors`: they repeat the alarms of the whole cluster.
    const { header, leader, version, dbSizeBytes, dbSizeQuotaBytes } = await store.maintenance.status({
      endpoint: address,
      timeoutMs,
    });
    return {
      id: header.memberId,
      address,
      isLeader: header.memberId === leader,
      version,
      databaseBytes: Number(dbSizeBytes),
      ...(dbSizeQuotaBytes !== undefined && { quotaBytes: Number(dbSizeQuotaBytes) }),
      ...(leader === 0n && { error: 'no leader' }),
    };
  } catch (error) {
    if (isDenied(error)) deniedUntil.set(store, store.runtime.now() + statusDeniedMs);
    if (!isConclaveError(error, 'UNAVAILABLE')) return undefined;
    return { address, isLeader: false, error: 'unreachable' };
  }
}
