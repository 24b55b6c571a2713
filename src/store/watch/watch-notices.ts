import { checkOptions } from '../../base/wait.js';
import type { RangeLike } from '../model/operations.js';
import { revisionOption, toRange } from '../model/operations.js';
import { Pipe } from '../../base/pipe.js';
import { serializableResponse } from '../../base/serializable.js';
import type { StoreEvent } from '../model/results.js';
import type { Watch } from './watch.js';
import type { WatchHub } from './watch-hub.js';

export interface WatchOptions {
  /**
   * The first revision to deliver, for example the revision of a `get` plus one. 0n delivers only future
   * events. @default 0n
   */
  readonly startRevision?: bigint | undefined;
  /** Includes the previous key-value pair in each event. @default false */
  readonly prevKv?: boolean | undefined;
  /** The event types to omit. @default [] */
  readonly exclude?: readonly ('put' | 'delete')[] | undefined;
  /** Also yields progress notices, at least once per second while there are no events. @default false */
  readonly progress?: boolean | undefined;
  /** Stops the watch, which then throws the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

export type WatchNotice =
  /** The watch was created. All events after `revision` (or from `startRevision` on) will follow. */
  | { readonly kind: 'created'; readonly revision: bigint }
  /** All matching events of one revision. */
  | { readonly kind: 'events'; readonly revision: bigint; readonly events: readonly StoreEvent[] }
  /**
   * The cluster has reached `revision`. Yielded only with the `progress` option. Before etcd 3.4.25, it may
   * overtake events.
   */
  | { readonly kind: 'progress'; readonly revision: bigint };

/**
 * The watch pauses when this many notices are buffered, and resumes from the same revision once the consumer
 * has caught up.
 */
const backlogLimit = 1_000;

/**
 * Exposes a watch as an async iterator. Nothing is sent before the first `next()`, and `break` cancels the
 * watch. It throws the signal's reason on abort, and any other error that ends the watch.
 */
export async function* watchNotices(
  hub: WatchHub,
  target: RangeLike,
  options: WatchOptions,
): AsyncGenerator<WatchNotice, void, undefined> {
  checkOptions(options, ['startRevision', 'prevKv', 'exclude', 'progress', 'signal'], 'store.watch');
  const { startRevision, prevKv = false, exclude = [], progress = false, signal } = options;
  signal?.throwIfAborted();
  const range = toRange(target);
  const pipe = new Pipe<WatchNotice>(signal);
  const state = { announced: false, paused: false };

  const open = (from: bigint): Watch => {
    const push = (notice: WatchNotice): void => {
      pipe.push(notice);
      if (pipe.backlog < backlogLimit) return;
      state.paused = true;
      watch.cancel();
    };
    const watch = hub.open(
      { range, startRevision: from, prevKv, exclude },
      {
        created(revision) {
          if (!state.announced) pipe.push({ kind: 'created', revision });
          state.announced = true;
        },
        events: (revision, events) => push({ kind: 'events', revision, events }),
        progress(revision) {
          if (progress) push({ kind: 'progress', revision });
        },
        ended: (error) => pipe.fail(error),
      },
    );
    return watch;
  };

  let watch = open(revisionOption(startRevision, 'startRevision'));
  try {
    for await (const notice of pipe) {
      yield serializableResponse(notice);
      if (!state.paused || pipe.backlog > 0) continue;
      state.paused = false;
      watch = open(watch.nextRevision);
    }
  } finally {
    watch.cancel();
  }
}
