import { abortableWrites, type AbortOptions } from '../../base/abort-options.js';
import { checkSendable, toText } from '../../base/bytes.js';
import { isConclaveError, UnsupportedError } from '../../base/errors.js';
import { quoted } from '../../base/format.js';
import { messageKey, type NameOrPath, sessionKey, ticketNameIn } from '../../base/keys.js';
import { checkInt64 } from '../../base/numbers.js';
import { checkOptions, checkTimeout, checkSignal, type Wait } from '../../base/wait.js';
import { compare, type Op, prefix, put, remove } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { isDenied } from '../../store/request/rejections.js';
import type { Store } from '../../store/store.js';
import { commitInSession } from '../commit/exactly-once.js';
import type { ClientContext } from '../context/client-context.js';
import { withStoreTimeout } from '../context/with-store-timeout.js';
import { isDeadline, encodeMessage, type ReleaseMessage } from '../session/release-message.js';
import { isTicketNameOf } from '../session/ticket-names.js';
import { checkKind, type WaitQueueKind, waitQueueKinds, waitQueueOf } from '../wait-queue/kinds.js';
import {
  describeOwner,
  readContent,
  readTicket,
  reservationOf,
  type TicketInfo,
} from '../wait-queue/ticket-value.js';
import type { WaitQueue, WaitQueueState } from '../wait-queue/wait-queue.js';

export interface RequestReleaseOptions extends AbortOptions {
  /** The reason for the request, which is passed to the holder. @default 'no reason given' */
  readonly reason?: string | undefined;
  /**
   * How soon the holder should release, in milliseconds. This is advisory: it is passed to the holder, and
   * nothing happens when it elapses.
   *
   * @default no deadline
   */
  readonly deadlineMs?: number | undefined;
  /**
   * Asks only the holders with these fencing tokens, as returned by `inspect` and `list`, so that the request
   * cannot reach a holder that took over since.
   *
   * @default all holders
   */
  readonly fencingTokens?: readonly bigint[] | undefined;
}

export interface ForceReleaseOptions extends AbortOptions {
  /** The reason for the force-release, which is passed to the ticket's owner. @default 'no reason given' */
  readonly reason?: string | undefined;
  /**
   * The key of the ticket to remove, as returned by `inspect` and `list`. It may belong to a waiter.
   *
   * @default the oldest ticket
   */
  readonly ticket?: string | undefined;
  /**
   * Removes the ticket only if it has this fencing token, as returned by `inspect` and `list`. The key alone
   * can be ambiguous, because a process may reuse the key of a ticket that it released within one second.
   *
   * @default any token
   */
  readonly fencingToken?: bigint | undefined;
}

/** Implements `Conclave.requestRelease`. */
export async function requestRelease(
  client: ClientContext,
  kind: WaitQueueKind,
  place: NameOrPath,
  options: RequestReleaseOptions,
): Promise<TicketInfo[]> {
  const waitQueue = waitQueueOf(client.namespace, checkKind(kind), place);
  const what = `${waitQueue.title}: requestRelease`;
  checkOptions(options, ['reason', 'deadlineMs', 'fencingTokens', 'signal'], what);
  const message = messageOf(client, checkReason(options.reason, what), options.deadlineMs);
  const signal = checkSignal(options, what);
  const tokens = options.fencingTokens === undefined ? undefined : checkTokens(options.fencingTokens, what);
  let hasSeveralHolders = false;
  const notifyHolders = async (wait: Wait): Promise<TicketInfo[]> => {
    const state = await readWaitQueue(client, { waitQueue, kind, place }, wait);
    const holders = waitQueueKinds[kind]
      .divide(state)
      .holders.filter(({ createRevision }) => tokens?.has(createRevision) ?? true);
    const recipients = holders.map((kv) => ({ kv, at: sessionKeyOf(kv) }));
    for (const { kv, at } of recipients) if (!at) throw foreignTicketError(kv, waitQueue);
    hasSeveralHolders = holders.length > 1; // one transaction each, of which any may be applied
    const delivered = await Promise.all(
      recipients.map(({ kv, at = '' }) => {
        const request = { key: messageKey(at, 'ask', ticketNameIn(toText(kv.key))), message };
        return commitIfTicketExists(client, kv, [], request, wait);
      }),
    );
    // Holders that released in the meantime were not asked.
    return holders.filter((_, i) => delivered[i]).map(readTicket);
  };
  return abortableWrites(
    { signal, what },
    () => hasSeveralHolders,
    () => withStoreTimeout(client, what, notifyHolders, signal),
  );
}

/** Implements `Conclave.forceRelease`. */
export async function forceRelease(
  client: ClientContext,
  kind: WaitQueueKind,
  place: NameOrPath,
  options: ForceReleaseOptions,
): Promise<TicketInfo | undefined> {
  const waitQueue = waitQueueOf(client.namespace, checkKind(kind), place);
  const what = `${waitQueue.title}: forceRelease`;
  checkOptions(options, ['reason', 'ticket', 'fencingToken', 'signal'], what);
  const message = messageOf(client, checkReason(options.reason, what));
  const { ticket, fencingToken } = options;
  if (ticket !== undefined) checkTicket(ticket, waitQueue, what);
  if (fencingToken !== undefined) checkInt64(fencingToken, `${what}: fencingToken`);
  const revoke = async (wait: Wait): Promise<TicketInfo | undefined> => {
    const { tickets } = await readWaitQueue(client, { waitQueue, kind, place }, wait);
    const target = ticket === undefined ? tickets[0] : tickets.find(({ key }) => toText(key) === ticket);
    if (!target || (fencingToken ?? target.createRevision) !== target.createRevision) return undefined;
    // The owner's release reads the notice, possibly long after this client has exited.
    const notice = { message, lease: target.lease };
    return (await revokeTicket(client, target, notice, wait)) ? readTicket(target) : undefined;
  };
  return withStoreTimeout(client, what, revoke, checkSignal(options, what));
}

/** Removes a ticket and notifies its owner of the loss. @returns false if the ticket was already gone */
export async function revokeTicket(
  client: ClientContext,
  ticket: KeyValue,
  notice: Omit<TicketNotice, 'key'>,
  wait: Wait,
): Promise<boolean> {
  const key = toText(ticket.key);
  const name = ticketNameIn(key);
  const revoke = (at?: string): Promise<boolean> => {
    const removals = [key, ...(at ? [messageKey(at, 'ask', name)] : [])].map((each) => remove(each));
    if (!at) return commitIfTicketExists(client, ticket, removals, undefined, wait);
    const addressed = { ...notice, key: messageKey(at, 'forced', name) };
    const commit = (lease: bigint | undefined): Promise<boolean> =>
      commitIfTicketExists(client, ticket, removals, { ...addressed, lease }, wait);
    return commit(notice.lease).catch((error: unknown) => {
      if (notice.lease === undefined || !isDenied(error)) throw error;
      return withNoticeLease(client, commit, wait);
    });
  };
  const stated = sessionKeyOf(ticket);
  if (stated) return revoke(stated);
  const { store, namespace } = client;
  const found = await findSessionKey(store, ticket, { namespace, signal: wait.signal });
  return revoke(found).catch((error: unknown) => {
    // Permission for the path is enough to remove a candidate. Its periodic resync then detects the loss.
    if (found && isConclaveError(error, 'AUTH')) return revoke();
    throw error;
  });
}

/**
 * Writes a notice on a lease of its own, which outlives this client. Recent etcd versions deny a write to the
 * owner's lease unless the user has permission for all keys of that lease.
 */
async function withNoticeLease(
  { store }: ClientContext,
  commit: (lease: bigint) => Promise<boolean>,
  { signal }: Wait,
): Promise<boolean> {
  const { id } = await store.lease.grant({ ttlSeconds: noticeTtlSeconds }, { signal });
  return commit(id).catch(async (error: unknown) => {
    if (isDenied(error)) await store.lease.revoke(id, { signal }).catch(() => {});
    throw error;
  });
}

/** Far longer than a session survives without access to etcd. */
const noticeTtlSeconds = 3_600;

interface TicketNotice {
  readonly key: string;
  readonly message: ReleaseMessage;
  /** The lease that deletes an unread notice. @default the lease of this client's session */
  readonly lease?: bigint | undefined;
}

/**
 * Applies the removals and writes the notice in one transaction, exactly once, if the ticket still exists.
 * Create revisions never repeat, so a duplicate request cannot affect another ticket.
 *
 * @returns true if the transaction was applied
 */
async function commitIfTicketExists(
  client: ClientContext,
  { key, createRevision }: KeyValue,
  removals: readonly Op[],
  notice: TicketNotice | undefined,
  wait: Wait,
): Promise<boolean> {
  const session = await wait.race(client.session());
  const lease = notice?.lease ?? session.leaseId;
  const puts = notice ? [put(notice.key, encodeMessage(notice.message), { lease })] : [];
  const exists = compare.createRevision(key, '=', createRevision);
  const request = { if: [exists], then: [...removals, ...puts] };
  const { isDone } = await commitInSession(session, request, wait.signal).catch((error: unknown) => {
    if (lease !== session.leaseId || !isConclaveError(error, 'NOT_FOUND')) throw error;
    session.gone(); // the missing lease is the one of the notice
    throw session.signal.reason;
  });
  return isDone;
}

interface Target {
  readonly waitQueue: WaitQueue;
  readonly kind: WaitQueueKind;
  readonly place: NameOrPath;
}

async function readWaitQueue(
  { store }: ClientContext,
  { waitQueue, kind, place }: Target,
  { signal }: Wait,
): Promise<WaitQueueState> {
  const { header, kvs } = await store.get(prefix(waitQueue.prefix), { signal });
  // In a `{ path }` election, the value is user data. It must not be parsed as a ticket, even if it looks
  // like one.
  const isRaw = kind === 'election' && typeof place !== 'string';
  return waitQueue.stateOf(header.revision, isRaw ? kvs.map((kv) => ({ ...kv, value: noValue })) : kvs);
}

const noValue = new Uint8Array();

/**
 * Returns the key of the session that owns a ticket, under which messages to it are stored. Undefined for
 * other kinds of clients, and for the candidates of a `{ path }` election.
 */
function sessionKeyOf(ticket: KeyValue): string | undefined {
  const ns = readContent(ticket)?.holder?.ns;
  return ns === undefined ? undefined : sessionKey(ns, ticket.lease);
}

export function messageOf(
  { options, runtime }: ClientContext,
  reason: string,
  deadlineMs: number = Infinity,
): ReleaseMessage {
  checkTimeout(deadlineMs, 'deadlineMs');
  const at = runtime.wallNow();
  return { by: options.holder, reason, at, ...(isDeadline(at, deadlineMs) && { deadlineMs }) };
}

/** @throws TypeError */
export function checkReason(reason: string | undefined, what: string): string {
  if (reason === undefined) return 'no reason given';
  if (typeof reason === 'string') checkSendable(reason, `${what}: reason`);
  if (typeof reason === 'string' && reason.trim() !== '') return reason;
  throw new TypeError(`${what}: reason must be a non-empty string, or be omitted`);
}

/** @throws TypeError, RangeError */
function checkTokens(tokens: readonly bigint[], what: string): ReadonlySet<bigint> {
  if (!Array.isArray(tokens))
    throw new TypeError(`${what}: fencingTokens must be an array of bigints, got ${typeof tokens}`);
  for (const token of tokens as readonly bigint[]) checkInt64(token, `${what}: each of fencingTokens`);
  return new Set<bigint>(tokens);
}

/** @throws TypeError unless the key could be a ticket in this wait queue */
function checkTicket(ticket: string, waitQueue: WaitQueue, what: string): void {
  const start = waitQueue.keyOf('');
  if (typeof ticket === 'string' && ticket.startsWith(start) && ticket.length > start.length) return;
  throw new TypeError(`${what}: ticket must be a key that starts with ${start}, got ${quoted(ticket)}`);
}

function foreignTicketError(ticket: KeyValue, waitQueue: WaitQueue): UnsupportedError {
  return new UnsupportedError(
    `${waitQueue.title}: ticket ${toText(ticket.key)} belongs to ${describeOwner(reservationOf(ticket)?.owner)}, which cannot receive release requests. To remove it, pass its key to forceRelease as the ticket option.`,
  );
}

/**
 * Finds the session key on a ticket's lease, for a ticket whose value does not identify its owner.
 *
 * @param options `namespace` is tried first, because listing a lease may require permission for all its keys
 * @returns undefined if another kind of client owns the ticket, or if etcd denies the search
 */
async function findSessionKey(
  store: Store,
  { key, lease }: KeyValue,
  { namespace, signal }: { readonly namespace: string; readonly signal: AbortSignal },
): Promise<string | undefined> {
  if (!isTicketNameOf(lease, ticketNameIn(toText(key)))) return undefined;
  try {
    const likely = sessionKey(namespace, lease);
    if ((await store.get(likely, { signal })).kvs.length > 0) return likely;
    const { keys } = await store.lease.timeToLive(lease, { keys: true, signal });
    return keys.map(toText).find((each) => each.endsWith(sessionKey('', lease)));
  } catch (error) {
    if (isConclaveError(error, 'AUTH')) return undefined;
    throw error;
  }
}
