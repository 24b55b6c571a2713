import { toBytes, toText } from '../../base/bytes.js';
import type { KeyValue } from '../../store/model/results.js';
import type { ScanPage, ScanPosition } from '../../store/read/scan.js';
import { inOrder, type Ordered, revisionDigits } from './stretch.js';
import type { QueueView } from './view.js';

/** The lists per read. A window keeps between half a page and a few pages that the planner can use. */
export const pageSize = 500;
const keptPages = 2;

interface WindowRules {
  /** Counts the lists that the planner could use if the window ended before this key. */
  readonly usableBefore: (end: string) => number;
  /** Called with the first key outside the window, or with undefined if it has the whole prefix. */
  readonly onEnd: (end: string | undefined) => void;
  /** Checks whether a gap starts at this key, which a scan would cross with one empty page per digit. */
  readonly isGapAt?: (end: string) => boolean;
}

/** Returns the windows of `ready/` and `delayed/`. */
export function windowsOf(view: QueueView): readonly Window[] {
  const { ready, delayed } = view.keys;
  /** A list is ordered by a revision that is above the revision in its key. */
  const orderAt = (key: string): Ordered => {
    const [lane = '', position = ''] = key.slice(ready.length).split('/');
    const priority = 9 - (Number.parseInt(lane.charAt(0), 10) || 0);
    return { priority, order: leastNumberAt(position, revisionDigits) + 1, position: '' };
  };
  const dueTimeAt = (key: string): number => leastNumberAt(key.slice(delayed.length), 16);
  return [
    new Window(view, ready, {
      usableBefore: (end) => {
        const bound = orderAt(end);
        return view.ready.countWhile(({ content }) => inOrder(content, bound) < 0);
      },
      onEnd: (end) => {
        view.readyBound = end === undefined ? undefined : orderAt(end);
      },
      isGapAt: (end) => orderAt(end).order > view.revision, // the rest of this priority lies in the future
    }),
    new Window(view, delayed, {
      usableBefore: (end) => {
        const bound = dueTimeAt(end);
        return view.delayed.countWhile(({ content }) => (content.dueAt ?? 0) <= bound);
      },
      onEnd: (end) => {
        view.delayedBound = end === undefined ? Infinity : dueTimeAt(end);
      },
    }),
  ];
}

/** Returns a lower bound on the hexadecimal numbers that sort at or after a string. A scan can stop at any string. */
function leastNumberAt(text: string, digits: number): number {
  const start = /^[0-9a-f]*/.exec(text.slice(0, digits))?.[0] ?? '';
  return Number.parseInt(start.padEnd(digits, '0'), 16);
}

/** Keeps only the first keys of a prefix in a view, however many there are. Later keys are read when they are needed. */
export class Window {
  readonly prefix: string;
  readonly #view: QueueView;
  readonly #rules: WindowRules;
  readonly #keys = new Set<string>();
  #end: { readonly key: string; readonly position: ScanPosition } | undefined;
  /** The changes beyond the end since the revision of the page that is being read. */
  #late: (readonly [string, KeyValue | undefined])[] | undefined;
  #trimAt = 2 * keptPages * pageSize;

  constructor(view: QueueView, prefix: string, rules: WindowRules) {
    this.#view = view;
    this.prefix = prefix;
    this.#rules = rules;
  }

  set(key: string, kv: KeyValue | undefined): void {
    if (this.#end && key >= this.#end.key) {
      this.#late?.push([key, kv]);
      return;
    }
    if (kv) this.#keys.add(key);
    else this.#keys.delete(key);
    this.#view.setWaiting(key, kv);
  }

  endAt(position: ScanPosition | undefined): void {
    this.#end = position && { key: toText(position.from), position };
    this.#rules.onEnd(this.#end?.key);
  }

  /**
   * Drops keys if the window has too many, and reads the next page if it has too few.
   *
   * @param read reads at the revision up to which `set` has been called
   * @returns undefined unless it has started a read. After a rejection, the window is unusable.
   */
  slide(read: (position: ScanPosition) => Promise<ScanPage>): Promise<void> | undefined {
    if (this.#late) return undefined;
    if (this.#keys.size > this.#trimAt) this.#trim();
    if (!this.#end || this.#rules.usableBefore(this.#end.key) >= pageSize / 2) return undefined;
    const late: (readonly [string, KeyValue | undefined])[] = [];
    this.#late = late;
    const { key: end, position } = this.#end;
    return read(this.#rules.isGapAt?.(end) ? { from: position.from } : position).then(({ kvs, next }) => {
      this.#late = undefined;
      this.endAt(next);
      for (const kv of kvs) this.set(toText(kv.key), kv);
      for (const [key, kv] of late) this.set(key, kv);
    });
  }

  #trim(): void {
    const dropped = [...this.#keys].sort().slice(keptPages * pageSize);
    const [end] = dropped;
    if (end !== undefined && this.#rules.usableBefore(end) >= pageSize) {
      for (const key of dropped) this.set(key, undefined);
      this.endAt({ from: toBytes(end) });
    }
    this.#trimAt = 2 * Math.max(this.#keys.size, keptPages * pageSize);
  }
}
