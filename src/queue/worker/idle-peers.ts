import { toText } from '../../base/bytes.js';
import { type LineState, positionOf } from '../../line/line.js';
import type { Ticket } from '../../line/ticket.js';
import type { StoreEvent } from '../../store/model/results.js';
import type { QueueLayout } from '../model/keys.js';

/** The number of workers at each end of the wait queue that watch the jobs. */
export const watchersPerEnd = 8;
/** The number of tickets to keep on each side. The surplus saves a read each time one of them leaves. */
export const peersPerSide: number = 2 * watchersPerEnd;

/** The nearest tickets on one side of a worker. */
interface Side {
  /** The keys, nearest first and without gaps. */
  keys: readonly string[];
  /** True if unknown tickets may lie beyond the last key. */
  isTruncated: boolean;
}

/** What one idle worker knows about its wait queue. Its size does not grow with the number of workers. */
export class IdlePeers {
  revision: bigint;
  /** The number of idle workers, including this one. */
  count: number;
  isPaused: boolean;
  /** False if this worker's ticket was removed. */
  isQueued: boolean;
  readonly #key: string;
  readonly #layout: QueueLayout;
  readonly #ahead: Side;
  readonly #behind: Side;

  /** @param state must contain the `peersPerSide` nearest tickets on each side, or all that exist */
  constructor(layout: QueueLayout, ticket: Ticket, state: LineState, count: number = state.tickets.length) {
    const position = positionOf(state.tickets, ticket.key, ticket.createRevision);
    const keys = state.tickets.map(({ key }) => toText(key));
    this.revision = state.revision;
    this.count = count;
    this.isPaused = state.settings.some(({ key }) => toText(key) === layout.paused);
    this.isQueued = position >= 0;
    this.#key = ticket.key;
    this.#layout = layout;
    this.#ahead = sideOf(keys.slice(0, position).reverse());
    this.#behind = sideOf(keys.slice(position + 1));
  }

  /** The number of workers ahead, or undefined unless this worker is among the first `watchersPerEnd`. */
  get position(): number | undefined {
    const { keys, isTruncated } = this.#ahead;
    return keys.length < watchersPerEnd && !isTruncated ? keys.length : undefined;
  }

  /** The tickets `watchersPerEnd` positions ahead and behind, or undefined if this worker is near an end. */
  get anchors(): readonly string[] | undefined {
    const [ahead, behind] = [this.#ahead, this.#behind].map(({ keys }) => keys[watchersPerEnd - 1]);
    return ahead && behind ? [ahead, behind] : undefined;
  }

  /** True if so many known tickets have left that only a read can show whether an end is near. */
  get needsRead(): boolean {
    return [this.#ahead, this.#behind].some((side) => side.isTruncated && side.keys.length < watchersPerEnd);
  }

  /** Applies the events of one revision, unless they are already included. */
  apply(revision: bigint, events: readonly StoreEvent[]): void {
    if (revision <= this.revision) return;
    this.revision = revision;
    for (const { type, kv } of events) {
      const key = toText(kv.key);
      if (key === this.#layout.paused) this.isPaused = type === 'put';
      if (!key.startsWith(this.#layout.waiting)) continue;
      if (type === 'delete') this.#remove(key);
      else if (kv.createRevision === revision) this.#add(key);
    }
  }

  #add(key: string): void {
    this.count++;
    if (!this.#behind.isTruncated) Object.assign(this.#behind, sideOf([...this.#behind.keys, key]));
  }

  #remove(key: string): void {
    this.count--;
    if (key === this.#key) this.isQueued = false;
    for (const side of [this.#ahead, this.#behind]) side.keys = side.keys.filter((each) => each !== key);
  }
}

function sideOf(keys: readonly string[]): Side {
  return { keys: keys.slice(0, peersPerSide), isTruncated: keys.length >= peersPerSide };
}
