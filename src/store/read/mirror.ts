import { equalBytes } from '../../base/bytes.js';
import { abortOn } from '../../base/cancellation.js';
import { isConclaveError } from '../../base/errors.js';
import { mapInTurns } from '../../base/in-turns.js';
import { sleep } from '../../base/runtime.js';
import { type KeyText, keyText } from '../model/key-text.js';
import type { RangeLike } from '../model/operations.js';
import type { KeyValue, StoreEvent } from '../model/results.js';
import { defaultBackoff, isUnreachable, retry } from '../request/retry.js';
import type { Store } from '../store.js';
import { resyncIntervalMs } from '../watch/resync.js';
import { readAll } from './scan.js';

/** The keys and values of a range at one revision. */
export interface RangeState {
  readonly revision: bigint;
  readonly kvs: readonly KeyValue[];
  /**
   * When the read that returned this state was sent, or undefined if the state comes from a watch event at
   * this revision.
   */
  readonly readAt?: number | undefined;
}

/** An update to a range at one revision. */
export interface RangeChange {
  readonly revision: bigint;
  /**
   * The events since the previous update, or undefined if the range was re-read, in which case anything may
   * have changed.
   */
  readonly events: readonly StoreEvent[] | undefined;
  /**
   * The full contents of the range, by key. The map is updated in place, so it is valid only until the next
   * update is requested.
   */
  readonly kvs: ReadonlyMap<KeyText, KeyValue>;
  /** See `RangeState.readAt`. */
  readonly readAt?: number | undefined;
}

export interface MirrorOptions {
  readonly signal: AbortSignal;
  /**
   * A state that the caller already has. Only later changes are yielded.
   *
   * @default the current state is read and yielded first
   */
  readonly known?: RangeState;
  /** Omits the values from reads. @default false */
  readonly keysOnly?: boolean;
  /**
   * Skips to the current state as soon as a resync shows that the watch is lagging, omitting intermediate
   * states. @default false
   */
  readonly latestOnly?: boolean;
  /** Checks whether the last yielded keys are worth the request of a resync. @default they always are */
  readonly needsResync?: ((kvs: Iterable<KeyValue>) => boolean) | undefined;
  /** Called when a resync confirms the last yielded state, with the time at which the read was sent. */
  readonly onConfirmed?: (readAt: number) => void;
  /** Called when a read fails and will be repeated. */
  readonly onReadError?: (error: unknown) => void;
}

/** Why a watch must be replaced. */
type WatchEnd =
  /** It is reopened at its last revision, so no changes are skipped. If that does not help, the range is re-read. */
  | { readonly kind: 'lagging' }
  /** A change was dropped or compacted, so the range is re-read. */
  | { readonly kind: 'missed a change' }
  /** It restarts at a later revision. Otherwise, a reconnect would make etcd scan all writes since its last event. */
  | { readonly kind: 'idle'; readonly unchangedThrough: bigint };

const maxIdleRevisions = 10_000n;

/**
 * Mirrors a range: yields its current state, and then its state after each revision that changes it. Unless
 * etcd is restored, states never go backward, and every yielded state really existed. If changes were compacted
 * before delivery or dropped by etcd, they are skipped and the current state is yielded, even if it is unchanged.
 *
 * Uses one read and one watch, with no request per change. Keeps retrying while etcd is unavailable. A slow
 * consumer pauses the watch.
 *
 * @throws the signal's reason; ClosedError; AuthError if a permission was revoked
 */
export async function* mirror(
  store: Store,
  target: RangeLike,
  options: MirrorOptions,
): AsyncGenerator<RangeState, void, undefined> {
  for await (const { revision, kvs, readAt } of mirrorChanges(store, target, options))
    yield { revision, kvs: [...kvs.values()], readAt };
}

/**
 * Like `mirror`, but for large ranges: the cost of an update depends on the size of the change, not the size
 * of the range.
 */
export async function* mirrorChanges(
  store: Store,
  target: RangeLike,
  options: MirrorOptions,
): AsyncGenerator<RangeChange, void, undefined> {
  let state = options.known ?? (await readRange(store, target, options));
  let delivered = await deliveredFrom(store, state);
  if (!options.known) yield changeTo(state, delivered);
  let reopenedAt: bigint | undefined;
  while (true) {
    const end = yield* changesAfter(store, target, delivered, options);
    if (end.kind === 'idle') {
      delivered.revision = end.unchangedThrough;
    } else if (end.kind === 'lagging' && delivered.revision !== reopenedAt) {
      reopenedAt = delivered.revision;
    } else {
      state = await readRange(store, target, options);
      delivered = await deliveredFrom(store, state);
      yield changeTo(state, delivered);
    }
  }
}

/** Reads the current state of a range, retrying while etcd is unreachable. */
async function readRange(
  store: Store,
  target: RangeLike,
  { signal, keysOnly = false, onReadError }: MirrorOptions,
): Promise<RangeState> {
  const read = async (): Promise<RangeState> => {
    const readAt = store.runtime.now();
    return { ...(await readAll(store, target, { signal, keysOnly })), readAt };
  };
  const shouldRetry = (error: unknown): boolean => {
    if (signal.aborted || !isUnreachable(error)) return false;
    store.watchMonitor.retrying(error, defaultBackoff.maxMs);
    onReadError?.(error);
    return true;
  };
  return retry(store.runtime, read, { signal, shouldRetry });
}

/** The state delivered to the consumer so far, built from a read and the watch that follows it. */
interface Delivered {
  revision: bigint;
  readonly kvs: Map<KeyText, KeyValue>;
  /** Whether the consumer is waiting for the next update. While it is busy, more events may be buffered. */
  isCaughtUp: boolean;
  /** `HighWater.interruptions` when the values were last read. */
  interruptions: number;
}

async function deliveredFrom({ runtime, context }: Store, state: RangeState): Promise<Delivered> {
  const { interruptions } = context.highWater;
  const kvs = new Map<KeyText, KeyValue>();
  await mapInTurns(runtime, state.kvs, (kv) => kvs.set(keyText(kv.key), kv));
  return { revision: state.revision, kvs, isCaughtUp: true, interruptions };
}

function changeTo({ revision, readAt }: RangeState, { kvs }: Delivered): RangeChange {
  return { revision, readAt, events: undefined, kvs };
}

/** Yields the changes that one watch reports, until the watch must be replaced. */
async function* changesAfter(
  store: Store,
  target: RangeLike,
  delivered: Delivered,
  options: MirrorOptions,
): AsyncGenerator<RangeChange, WatchEnd, undefined> {
  const { signal } = options;
  const { revision, kvs } = delivered;
  signal.throwIfAborted();
  if (store.context.highWater.isRolledBack(revision)) return { kind: 'missed a change' };
  const controller = new AbortController();
  const forget = abortOn(controller, [signal]);
  let end: WatchEnd | undefined;
  const stop = (why: WatchEnd): void => {
    if (!controller.signal.aborted) end = why;
    controller.abort();
  };
  void resyncPeriodically(store, target, delivered, { ...options, signal: controller.signal, stop });
  try {
    const changes = store.watch(target, { startRevision: revision + 1n, signal: controller.signal });
    for await (const notice of changes) {
      if (notice.kind !== 'events') continue;
      for (const { type, kv } of notice.events) {
        if (type === 'delete') kvs.delete(keyText(kv.key));
        else kvs.set(keyText(kv.key), kv);
      }
      delivered.revision = notice.revision;
      delivered.isCaughtUp = false;
      yield { revision: notice.revision, events: notice.events, kvs };
      await store.runtime.untilLoopTurns?.(); // a backlog of changes needs no I/O
      delivered.isCaughtUp = true;
    }
    return { kind: 'idle', unchangedThrough: delivered.revision }; // not reached: a watch ends by throwing
  } catch (error) {
    if (end && error === controller.signal.reason) return end;
    if (!isConclaveError(error, 'COMPACTED')) throw error;
    return { kind: 'missed a change' };
  } finally {
    forget();
    controller.abort();
  }
}

/**
 * Runs the periodic resync. Stops the watch if it has missed a change, or has not delivered a change between
 * two consecutive reads. Never rejects.
 */
async function resyncPeriodically(
  store: Store,
  target: RangeLike,
  delivered: Delivered,
  options: MirrorOptions & { readonly stop: (why: WatchEnd) => void },
): Promise<void> {
  const { runtime } = store;
  const { signal, stop, latestOnly = false, onConfirmed, onReadError } = options;
  let before: Delivered | undefined;
  try {
    while (true) {
      await sleep(runtime, resyncIntervalMs, { background: true, isFaultCheck: true, signal });
      if (options.needsResync?.(delivered.kvs.values()) === false) continue;
      const readAt = runtime.now();
      // After a restore, a key can have another value at the same mod revision.
      const { interruptions } = store.context.highWater;
      const keysOnly = options.keysOnly === true || interruptions === delivered.interruptions;
      // A failed read says nothing about the watch.
      const response = await readAll(store, target, { signal, keysOnly }).catch((error: unknown) => {
        onReadError?.(error);
        return undefined;
      });
      const read = response && (await deliveredFrom(store, response));
      if (read && contradicts(read, delivered, { keysOnly })) {
        stop({ kind: 'missed a change' });
        return;
      }
      if (read) delivered.interruptions = interruptions;
      const now = delivered.isCaughtUp ? read : undefined;
      const fault = now && findMismatch(delivered, now);
      // A mismatch with the current read is not conclusive, because the watch may be about to deliver that
      // change. The watch should, however, have delivered everything that the previous read found.
      const oldFault = before && findMismatch(delivered, before);
      if (now && !fault) onConfirmed?.(readAt);
      if (fault && latestOnly) stop({ kind: 'missed a change' });
      if (fault && oldFault) stop(oldFault);
      if (now && before && !oldFault && before.revision - delivered.revision >= maxIdleRevisions)
        stop({ kind: 'idle', unchangedThrough: before.revision });
      before = now;
    }
  } catch {
    // The watch has ended.
  }
}

/**
 * Checks whether a read has a key that was written up to the delivered revision, but not delivered like that. No
 * later event can explain this: etcd has dropped an event, or was restored from a snapshot.
 */
function contradicts(
  read: Delivered,
  { revision, kvs }: Delivered,
  { keysOnly }: { keysOnly: boolean },
): boolean {
  for (const [key, { modRevision, value }] of read.kvs) {
    if (modRevision > revision) continue;
    const known = kvs.get(key);
    if (known?.modRevision === modRevision) {
      if (!keysOnly && !equalBytes(known.value, value)) return true;
    } else if (read.revision >= revision) return true; // otherwise, the key may have changed since the read
  }
  return false;
}

/** Compares the delivered state with a read, ignoring later changes. Returns undefined if they agree. */
function findMismatch({ revision, kvs }: Delivered, read: Delivered): WatchEnd | undefined {
  const mismatch: WatchEnd = { kind: revision < read.revision ? 'lagging' : 'missed a change' };
  if (revision <= read.revision && kvs.size !== read.kvs.size) return mismatch;
  for (const [key, { modRevision }] of kvs)
    if (modRevision <= read.revision && modRevision !== read.kvs.get(key)?.modRevision) return mismatch;
  return undefined;
}
