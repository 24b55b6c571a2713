import { checkSendable } from './bytes.js';
import { quoted } from './format.js';

/**
 * The key segment under which each kind of wait queue is stored.
 *
 * `docs/reference/keys.md` describes the key layout for operators and other clients. A golden test pins the
 * layout, because clients of different versions share it during a rolling deploy.
 */
export type WaitQueueFolder =
  | 'lock'
  | 'rw'
  | 'semaphore'
  | 'election'
  | 'queue'
  | 'double-barrier'
  | 'cyclic-barrier'
  | 'latch'
  | 'group'
  | 'rate';

export const defaultNamespace = 'conclave';

/** The plan for compacting etcd. It is outside all namespaces, because they share one history. */
export const compactionKey = 'conclave:compaction';

/**
 * Identifies a primitive: either a name within the namespace, or a raw key prefix that is shared with other
 * etcd clients (using the Go client's layout, `<path>/<ticket>`).
 */
export type NameOrPath = string | { readonly path: string };

const maxNameBytes = 512;
const needsNoEscaping = /^[\w.-]+$/;

/**
 * @throws TypeError unless the namespace is a non-empty, well-formed string without a leading or trailing "/"
 */
export function checkNamespace(namespace: string): string {
  if (typeof namespace !== 'string' || namespace === '')
    throw new TypeError('namespace must be a non-empty string');
  checkSendable(namespace, 'namespace');
  if (namespace.startsWith('/') || namespace.endsWith('/')) {
    throw new TypeError(`namespace must not start or end with "/", got ${JSON.stringify(namespace)}`);
  }
  if (!namespace.isWellFormed()) throw new TypeError('namespace contains a lone surrogate');
  return namespace;
}

/** Returns the prefix of all sessions and their messages. */
export function sessionPrefix(namespace: string): string {
  return `${namespace}/session/`;
}

/** Returns the key of a session. Messages to the session are stored under this key. */
export function sessionKey(namespace: string, leaseId: bigint): string {
  return sessionPrefix(namespace) + leaseId.toString(16).padStart(16, '0');
}

/**
 * The kind of message that a session receives about one of its tickets. `ask` requests a release, and
 * `forced` reports a force-release.
 */
export type MessageKind = 'ask' | 'forced';

/**
 * Returns the key of a message about a ticket.
 *
 * @param session the key of the session that owns the ticket
 */
export function messageKey(session: string, kind: MessageKind, ticket: string): string {
  return `${session}/${kind}/${ticket}`;
}

/** Returns the key at which a session receives hand-over notices. @param session the session's key */
export function handOverKey(session: string): string {
  return `${session}/hand-over`;
}

/**
 * Parses a message key. Returns undefined for any other key.
 *
 * @param session the key of the receiving session
 */
export function parseMessageKey(
  session: string,
  key: string,
): { kind: MessageKind; ticket: string } | undefined {
  if (!key.startsWith(`${session}/`)) return undefined;
  const [, kind, ticket] = /^(ask|forced)\/([^/]+)$/.exec(key.slice(session.length + 1)) ?? [];
  return ticket === undefined ? undefined : { kind: kind as MessageKind, ticket };
}

/**
 * Returns the key prefix of a session's receipts. A receipt is a key that a transaction writes so that the
 * session can later determine whether the transaction was applied.
 */
export function receiptPrefix(namespace: string, leaseId: bigint): string {
  return `${namespace}/did/${leaseId.toString(16).padStart(16, '0')}/`;
}

/** Returns the key prefix shared by all wait queues of one kind. */
export function folderPrefix(namespace: string, folder: WaitQueueFolder): string {
  return `${namespace}/${folder}/`;
}

/**
 * Returns the key prefix of a wait queue's tickets, including the trailing "/".
 *
 * Names are escaped, so `a` and `a/b` are separate wait queues and neither contains the other.
 *
 * @throws TypeError if the name or path is empty or not a well-formed string; RangeError if the name is too
 *   long
 */
export function waitQueuePrefix(namespace: string, folder: WaitQueueFolder, place: NameOrPath): string {
  if (typeof place === 'string') return `${folderPrefix(namespace, folder)}${encodeName(place)}/`;
  return `${pathOf(place)}/`;
}

/**
 * Returns the key of a gate. A path is used as the key itself, as in Go's `recipes.Barrier`.
 *
 * @throws TypeError, RangeError in the same cases as `waitQueuePrefix`
 */
export function gateKey(namespace: string, place: NameOrPath): string {
  return typeof place === 'string' ? `${namespace}/gate/${encodeName(place)}` : pathOf(place);
}

/** Returns the key of a counter. @throws TypeError, RangeError for an invalid name */
export function counterKey(namespace: string, name: string): string {
  return `${namespace}/counter/${encodeName(name)}`;
}

/** Returns the key that stores the next free ID. @throws TypeError, RangeError for an invalid name */
export function idsKey(namespace: string, name: string): string {
  return `${namespace}/ids/${encodeName(name)}`;
}

/**
 * Returns the key prefix of the updates that wait for a contended counter or ID generator. It is under the
 * number's key, because a role that can write a proposal can change the number.
 */
export function proposalPrefix(numberKey: string): string {
  return `${numberKey}/proposal/`;
}

/** Returns the key of a result of `once`. @throws TypeError, RangeError for an invalid name */
export function onceKey(namespace: string, name: string): string {
  return `${namespace}/once/${encodeName(name)}`;
}

/**
 * Returns the name of the mutex that the runner of `once` holds.
 *
 * @throws RangeError if the name leaves no room for the prefix
 */
export function onceLockName(name: string): string {
  const lockName = `once/${name}`;
  encodeName(lockName, 'name, with the prefix "once/" of its mutex,');
  return lockName;
}

/**
 * Returns the key prefix of a node-cron task's recent runs.
 *
 * @throws TypeError, RangeError for an invalid name
 */
export function cronPrefix(namespace: string, task: string): string {
  return `${namespace}/cron/${encodeName(task)}/`;
}

/** Returns the key of an outbox checkpoint. @throws TypeError, RangeError for an invalid name */
export function outboxKey(namespace: string, name: string): string {
  return `${namespace}/outbox/${encodeName(name)}`;
}

/**
 * Returns the key of a configuration value. A path is used as the key itself.
 *
 * @throws TypeError, RangeError in the same cases as `waitQueuePrefix`
 */
export function configKey(namespace: string, place: NameOrPath): string {
  return typeof place === 'string' ? `${namespace}/config/${encodeName(place)}` : pathOf(place);
}

function pathOf(place: NameOrPath): string {
  const path: unknown = (place as { readonly path: string } | null | undefined)?.path; // JavaScript callers can pass anything
  if (typeof path !== 'string' || path === '') {
    throw new TypeError('expected a name, or { path } with a non-empty path');
  }
  checkSendable(path, 'path');
  if (!path.isWellFormed()) throw new TypeError('path contains a lone surrogate');
  return path;
}

export function encodeName(name: string, what = 'name'): string {
  if (typeof name !== 'string' || name === '') throw new TypeError(`${what} must be a non-empty string`);
  if (name.length <= maxNameBytes && needsNoEscaping.test(name)) return name;
  if (name.length <= maxNameBytes) {
    if (!name.isWellFormed()) throw new TypeError(`${what} contains a lone surrogate`);
    const encoded = encodeURIComponent(name);
    if (encoded.length <= maxNameBytes) return encoded;
  }
  throw new RangeError(`${what} is longer than ${maxNameBytes} bytes after escaping`);
}

/**
 * Reverses `encodeName`. A string that cannot be decoded, such as another client's key under our prefix, is
 * returned as is.
 */
export function decodeName(encoded: string): string {
  if (!encoded.includes('%')) return encoded;
  try {
    return decodeURIComponent(encoded);
  } catch {
    return encoded;
  }
}

/** Returns the key of a wait queue's lock-delay marker. @param waitQueue the prefix of the wait queue */
export function delayKey(namespace: string, waitQueue: string): string {
  return `${namespace}/delay/${encodeURIComponent(waitQueue)}`;
}

/** Returns the name of a reservation's ticket, which stays the same when the ticket moves to another lease. */
export function reservationName(firstLeaseId: bigint): string {
  return `reserved-${firstLeaseId.toString(16)}`;
}

export const reservationKeyPattern: RegExp = /\/reserved-[0-9a-f]+$/;

/**
 * Keys that remain meaningful when no client is connected. They have no lease, or a lease that deliberately
 * outlives the client.
 */
const persistentKeyPatterns: readonly RegExp[] = [
  reservationKeyPattern,
  /\/rate\/[^/]+\//,
  /\/semaphore\/[^/]+\/(limit|before)$/,
  /\/gate\/[^/]+$/,
  /\/(counter|ids|once|outbox)\/[^/]+$/,
  /\/cron\/[^/]+\/[^/]+Z$/,
  /\/config\/[^/]+(\/|$)/,
  /\/latch\/[^/]+\/(count$|arrived\/)/,
  // The outcome of a round and the record that a party left it. After a crash, these may remain until the
  // next round.
  /\/(cyclic|double)-barrier\/[^/]+\/((leave\/[^/]+\/)?out(\/|$)|left$)/,
  /\/shards\/[^/]+$/,
  /\/queue\/[^/]+\/(?!workers\/t\/|keepers\/(?!sealed$)|maintainers\/|upkeep\/|permits\/t\/|active\/)/,
];

/**
 * Checks whether a key is meant to persist after all clients disconnect. For example, a setting persists and
 * a ticket does not.
 */
export function isPersistentKey(key: string): boolean {
  return persistentKeyPatterns.some((pattern) => pattern.test(key));
}

/**
 * Builds a ticket name. Names are globally unique, because lease IDs are never reused and the counter never
 * repeats within a session.
 */
export function ticketName(leaseId: bigint, counter: number): string {
  return `${leaseId.toString(16)}-${counter}`;
}

/** Returns the last segment of a ticket's key. */
export function ticketNameIn(key: string): string {
  return key.slice(key.lastIndexOf('/') + 1);
}

/** Returns the name or the path. */
export function placeName(place: NameOrPath): string {
  return typeof place === 'string' ? place : place.path;
}

/** Returns the name or the path, quoted for use in messages. */
export function placeText(place: NameOrPath): string {
  return quoted(placeName(place));
}

/** Checks a segment of a key, which another application may have written. */
export function isValidName(encoded: string): boolean {
  try {
    return encodeName(decodeName(encoded)) === encoded;
  } catch {
    return false;
  }
}

/** @param what names the value in the error @throws TypeError, RangeError */
export function checkName(name: string, what: string): void {
  try {
    encodeName(name);
  } catch (error) {
    const { message } = error as Error;
    throw error instanceof RangeError
      ? new RangeError(`${what}: ${message}`)
      : new TypeError(`${what}: ${message}`);
  }
}
