import { isConclaveError } from '../../base/errors.js';
import { sleep } from '../../base/runtime.js';
import { whenAborted } from '../../base/when-aborted.js';
import { type KeyText, keyText } from '../model/key-text.js';
import type { RangeLike } from '../model/operations.js';
import type { KeyValue, StoreEvent } from '../model/results.js';
import { retry } from '../request/retry.js';
import type { Store } from '../store.js';

/** How often a range is read beside its watch: some versions of etcd lose events (3.4.23 at compactions). */
const readEveryMs = 15_000;

/** The keys of a range, and their values, at one revision. */
export interface RangeState {
  readonly revision: bigint;
  readonly kvs: readonly KeyValue[];
  /** When the read was sent that has shown it; undefined if the change of this very revision was watched. */
  readonly readAt?: number | undefined;
}

/** How a range has come to what it is at one revision. */
export interface RangeChange {
  readonly revision: bigint;
  /** What has changed it since the one before; undefined if it was read: then anything may be different. */
  readonly events: readonly StoreEvent[] | undefined;
  /** All that it holds, by key. Only until the next change is asked for: then it goes on with that one. */
  readonly kvs: ReadonlyMap<KeyText, KeyValue>;
  /** As in `RangeState`. */
  readonly readAt?: number | undefined;
}

export interface MirrorOptions {
  readonly signal: AbortSignal;
  /** What is known already: only what comes after it is told. @default nothing: the present state is read, and told first */
  readonly known?: RangeState;
  /** Reads no values. @default false */
  readonly keysOnly?: boolean;
  /** Tells the present state as soon as a read shows that the watch is late; what was between is left out. @default false */
  readonly latestOnly?: boolean;
  /** Called when a read has shown just what was told last, with the time at which it was sent. */
  readonly onConfirmed?: (readAt: number) => void;
}

/** Ends a watch that has not told all: it is opened again where it stands, and nothing is left out. */
const late = new Error('the watch is late');
/** Ends a watch that has left out something: the range is read again. */
const wrong = new Error('the watch has left out a change');

/** Ends a watch that had nothing to tell for long: if it broke, etcd would have to go through all that others have written. */
class FarBehind extends Error {
  /** At which nothing had changed. */
  readonly revision: bigint;

  constructor(revision: bigint) {
    super('the watch is to begin later');
    this.revision = revision;
  }
}

const farBehind = 10_000n;

/**
 * A copy of a range, kept up to date: its present state, then the one after each revision that has changed it. Never
 * backwards, and none is invented. What was compacted away before it could be told is left out, and so is what etcd has lost:
 * then the present state follows, also if nothing has changed.
 *
 * One read and one watch, nothing per change. Goes on while the store is away. A slow reader makes the watch stop reading.
 *
 * @throws the signal's reason; ClosedError; AuthError if a permission was withdrawn
 */
export async function* mirror(
  store: Store,
  target: RangeLike,
  options: MirrorOptions,
): AsyncGenerator<RangeState, void, undefined> {
  for await (const { revision, kvs, readAt } of follow(store, target, options))
    yield { revision, kvs: [...kvs.values()], readAt };
}

/** As `mirror`, for large ranges: a change costs what it changes. */
export async function* follow(
  store: Store,
  target: RangeLike,
  options: MirrorOptions,
): AsyncGenerator<RangeChange, void, undefined> {
  let state = options.known ?? (await readRange(store, target, options));
  let told = toldOf(state);
  if (!options.known) yield changeTo(state, told);
  let reopenedAt: bigint | undefined;
  while (true) {
    try {
      yield* changesAfter(store, target, told, options);
    } catch (error) {
      if (error instanceof FarBehind) {
        told.revision = error.revision;
        continue;
      }
      const { revision } = told;
      if (error === late && revision !== reopenedAt) {
        reopenedAt = revision;
        continue;
      }
      if (error !== late && error !== wrong && !isConclaveError(error, 'COMPACTED')) throw error;
      state = await readRange(store, target, options);
      told = toldOf(state);
      yield changeTo(state, told);
    }
  }
}

/** The present state. Waits while the store is away. */
export async function readRange(
  store: Store,
  target: RangeLike,
  { signal, keysOnly = false }: Pick<MirrorOptions, 'signal' | 'keysOnly'>,
): Promise<RangeState> {
  const read = async (): Promise<RangeState> => {
    const readAt = store.runtime.now();
    const { header, kvs } = await store.get(target, { signal, keysOnly });
    return { revision: header.revision, kvs, readAt };
  };
  return retry(store.runtime, read, {
    signal,
    again: (error) => !signal.aborted && isConclaveError(error, 'UNAVAILABLE'),
  });
}

/** What a read and its watch have told. */
interface Told {
  revision: bigint;
  readonly kvs: Map<KeyText, KeyValue>;
  /** Whether the reader waits for more. While it is busy, more may have come. */
  isAll: boolean;
}

function toldOf({ revision, kvs }: RangeState): Told {
  return { revision, kvs: new Map(kvs.map((kv) => [keyText(kv.key), kv])), isAll: true };
}

function changeTo({ revision, readAt }: RangeState, { kvs }: Told): RangeChange {
  return { revision, readAt, events: undefined, kvs };
}

async function* changesAfter(
  store: Store,
  target: RangeLike,
  told: Told,
  options: MirrorOptions,
): AsyncGenerator<RangeChange, void, undefined> {
  const { signal } = options;
  const { revision, kvs } = told;
  signal.throwIfAborted();
  const over = new AbortController();
  const forget = whenAborted(signal, () => over.abort(signal.reason));
  void checkNowAndThen(store, target, told, over, options);
  try {
    const changes = store.watch(target, { startRevision: revision + 1n, signal: over.signal });
    for await (const notice of changes) {
      if (notice.kind !== 'events') continue;
      for (const { type, kv } of notice.events) {
        if (type === 'delete') kvs.delete(keyText(kv.key));
        else kvs.set(keyText(kv.key), kv);
      }
      told.revision = notice.revision;
      told.isAll = false;
      yield { revision: notice.revision, events: notice.events, kvs };
      told.isAll = true;
    }
  } finally {
    forget();
    over.abort();
  }
}

/** Ends a watch that has not told of a change from one read to the next, or has left one out. Never rejects. */
async function checkNowAndThen(
  store: Store,
  target: RangeLike,
  told: Told,
  over: AbortController,
  { latestOnly = false, onConfirmed }: MirrorOptions,
): Promise<void> {
  const { runtime } = store;
  const { signal } = over;
  let before: RangeState | undefined;
  try {
    while (true) {
      await sleep(runtime, readEveryMs, { background: true, signal });
      const readAt = runtime.now();
      // A store that does not answer proves nothing.
      const answer = await store.get(target, { signal, keysOnly: true }).catch(() => undefined);
      const now = answer && told.isAll ? { revision: answer.header.revision, kvs: answer.kvs } : undefined;
      const fault = now && faultIn(told, now);
      // The watch may just be about to tell what this read has shown, but not what the one before has.
      const oldFault = before && faultIn(told, before);
      if (now && !fault) onConfirmed?.(readAt);
      if (fault && latestOnly) over.abort(wrong);
      if (fault && oldFault) over.abort(oldFault);
      if (now && before && !oldFault && before.revision - told.revision >= farBehind)
        over.abort(new FarBehind(before.revision));
      before = now;
    }
  } catch {
    // It is over.
  }
}

/** What is wrong with what was told, if it should have included all up to `seen`. What came later is not looked at. */
function faultIn({ revision, kvs }: Told, seen: RangeState): Error | undefined {
  const shown = new Map(seen.kvs.map((kv) => [keyText(kv.key), kv.modRevision]));
  const isOld = ({ modRevision }: KeyValue): boolean => modRevision <= seen.revision;
  const isRight =
    (revision > seen.revision || kvs.size === shown.size) &&
    [...kvs].every(([id, kv]) => !isOld(kv) || shown.get(id) === kv.modRevision);
  if (isRight) return undefined;
  return revision < seen.revision ? late : wrong;
}
