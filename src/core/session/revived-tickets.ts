import { toText } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import { folderPrefix, parseMessageKey, type WaitQueueFolder, ticketNameIn } from '../../base/keys.js';
import { backgroundStore } from '../../store/traffic-classes.js';
import { compare, remove } from '../../store/model/operations.js';
import type { Store } from '../../store/store.js';
import type { RoleLease } from './role-lease.js';
import type { SessionMessages } from './ticket-messages.js';
import { isTicketNameOf, maxWaitQueues, type TicketNames } from './ticket-names.js';

const ticketFolders: readonly WaitQueueFolder[] = [
  'lock',
  'queue',
  'rw',
  'semaphore',
  'election',
  'double-barrier',
  'cyclic-barrier',
  'group',
  'rate',
];

/** The parts of a session that the search uses. */
interface Owner {
  readonly store: Store;
  readonly key: string;
  readonly leaseId: bigint;
  readonly messages: SessionMessages;
  readonly names: TicketNames;
  readonly signal: AbortSignal;
  readonly options: { readonly namespace: string };
}

/**
 * Removes the tickets and claims that a session has released and that a snapshot restore has brought back.
 * A session can survive a restore, and would then keep them alive for as long as the process runs.
 *
 * A snapshot can be of any age, so remembering the released tickets would take unbounded memory. Instead,
 * the keys on the lease are compared with the tickets that are in use. That also finds those that the session
 * created without learning of it (see `expectUnknown`).
 */
export class RevivedTickets {
  readonly #session: Owner;
  readonly #folders: readonly string[];
  /** The prefixes of tickets outside `#folders`, least recently used first. */
  readonly #paths = new Set<string>();
  /** The removals in progress, each with the names of its tickets. */
  readonly #removals = new Map<Promise<unknown>, readonly string[]>();
  #isSweeping = false;
  #expectsUnknown = false;

  constructor(session: Owner) {
    this.#session = session;
    this.#folders = ticketFolders.map((folder) => folderPrefix(session.options.namespace, folder));
  }

  /** Records where a ticket was created, because an application may name a key of its own after a ticket. */
  recordLocation(key: string): void {
    if (this.#isInFolder(key)) return;
    const path = pathOf(key);
    this.#paths.delete(path);
    this.#paths.add(path);
    if (this.#paths.size <= maxWaitQueues) return;
    const [oldest = ''] = this.#paths;
    this.#paths.delete(oldest);
  }

  /**
   * Makes all later sweeps look for tickets that the session never knew, after a request that may have created
   * some despite its rejection. Retrying their removal instead would add an endless loop for each call of a user
   * who never had the permission.
   */
  expectUnknown(keys: readonly string[]): void {
    this.#expectsUnknown = true;
    for (const key of keys) this.recordLocation(key);
  }

  /** Leaves unused tickets to their own removal, which also cleans up around them. Settles like `removal`. */
  ignoreDuring<T>(keys: readonly string[], removal: Promise<T>): Promise<T> {
    this.#removals.set(removal, keys.map(ticketNameIn));
    return removal.finally(() => this.#removals.delete(removal));
  }

  /** Sends one request per lease if nothing was revived, and none if nothing can have been. Never rejects. */
  async sweep(roleLease?: RoleLease): Promise<void> {
    const { leaseId, messages, signal } = this.#session;
    const store = backgroundStore(this.#session.store);
    if (this.#isSweeping || (messages.newestEnded === 0n && !this.#expectsUnknown)) return;
    const roleLeaseId = roleLease?.hasRemovals || this.#expectsUnknown ? roleLease?.id : undefined;
    this.#isSweeping = true;
    try {
      for (const lease of roleLeaseId ? [leaseId, roleLeaseId] : [leaseId]) {
        const { keys } = await store.lease.timeToLive(lease, { keys: true, signal });
        const onLease = keys.map(toText);
        const unused = onLease.filter((key) => this.#isUnusedTicket(key));
        for (const key of unused) await this.#removeIfRevived(key, lease).catch(ignoreDenial);
        for (const key of onLease) if (this.#isObsoleteNotice(key)) await store.remove(key, { signal });
      }
    } catch {
      // The next sweep retries.
    } finally {
      this.#isSweeping = false;
    }
  }

  async #removeIfRevived(key: string, leaseId: bigint): Promise<void> {
    const { messages, names, signal } = this.#session;
    const store = backgroundStore(this.#session.store);
    const [kv] = (await store.get(key, { signal })).kvs;
    if (kv?.lease !== leaseId) return;
    if (kv.createRevision > messages.newestEnded && !this.#expectsUnknown) return;
    // A name is in use from before its ticket is created. If it is unused after the read, the ticket that
    // was read has been released.
    if (!this.#isUnusedTicket(key)) return;
    names.forgetReusable(); // no new ticket may be written over this key while the removal is in flight
    const isSame = [compare.createRevision(key, '=', kv.createRevision), compare.lease(key, '=', leaseId)];
    await store.commitAlone({ if: isSame, then: [remove(key)] }, { signal });
  }

  #isUnusedTicket(key: string): boolean {
    const { leaseId, messages } = this.#session;
    const name = ticketNameIn(key);
    if (messages.has(name) || !isTicketNameOf(leaseId, name)) return false;
    if ([...this.#removals.values()].some((names) => names.includes(name))) return false;
    return this.#isInFolder(key) || this.#paths.has(pathOf(key));
  }

  /** A lost request can leave a force-release notice behind. The name of its ticket is never reused. */
  #isObsoleteNotice(key: string): boolean {
    const message = parseMessageKey(this.#session.key, key);
    return message?.kind === 'forced' && !this.#session.messages.has(message.ticket);
  }

  #isInFolder(key: string): boolean {
    return this.#folders.some((folder) => key.startsWith(folder));
  }
}

function pathOf(ticketKey: string): string {
  return ticketKey.slice(0, ticketKey.lastIndexOf('/') + 1);
}

/** One denied key must not keep the others from being removed. */
function ignoreDenial(error: unknown): void {
  if (!isConclaveError(error, 'AUTH')) throw error;
}
