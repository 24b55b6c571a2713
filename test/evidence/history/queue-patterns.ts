import type { QueueCall } from './models/fifo.js';
import type { Violation } from './record.js';
import type { Timed } from './wgl.js';

/**
 * The times at which an item was enqueued and dequeued. Infinity means that the time is unknown or never
 * came.
 */
interface Item {
  readonly id: string;
  readonly put: Time;
  readonly taken: Time;
}

interface Time {
  readonly from: number;
  readonly to: number;
}

const never: Time = { from: Infinity, to: Infinity };

/**
 * Checks that the calls are a history of a FIFO queue. With distinct items, a history is linearizable unless
 * it shows one of four patterns (Henzinger, Sezgin, Vafeiadis, "Aspect-oriented linearizability proofs",
 * CONCUR 2013). No search is needed, so the check takes O(n log n).
 *
 * - phantom: an item is dequeued before it is enqueued, or is never enqueued.
 * - duplicate: an item is dequeued twice.
 * - order inversion: an item is enqueued before another one, but dequeued after it or never.
 * - false empty: a call finds no item, although the queue was not empty at any moment of the call.
 *
 * Two calls may have an unknown outcome:
 * - `enqueue`: if the item was dequeued, it was enqueued at some time after the call started. Otherwise it is
 *   treated as never enqueued.
 * - `take`: at some time after it started, it removed either nothing or an item that no known call dequeued.
 *   The oldest such items must be removed first and soonest, so the first `take` is matched with the oldest,
 *   and so on. If this matching does not explain the history, none does. That follows from an exchange
 *   argument: the earlier of two items must always be removed no later than the other.
 *
 * The tests compare this function with the linearizability search on many small histories.
 */
export function queuePatterns(calls: readonly Timed<QueueCall>[]): Violation[] {
  const { items, violations } = itemsOf(calls);
  return [
    ...violations,
    ...inversions(items),
    ...falseEmpties(
      items,
      calls.filter(({ call, to }) => call.kind === 'empty' && to < Infinity),
    ),
  ];
}

function itemsOf(calls: readonly Timed<QueueCall>[]): { items: Item[]; violations: Violation[] } {
  const put = new Map<string, Time>();
  const taken = new Map<string, Time>();
  const takes: number[] = [];
  const violations: Violation[] = [];
  for (const { call, from, to } of calls) {
    if (call.kind === 'enqueue') put.set(call.id, { from, to });
    else if (call.kind === 'take') takes.push(from);
    else if (call.kind === 'dequeue') {
      if (taken.has(call.id)) violations.push(violation('duplicate', `${call.id} was dequeued twice`));
      taken.set(call.id, { from, to });
    }
  }
  for (const [id, { from, to }] of taken) {
    if ((put.get(id)?.from ?? Infinity) > to)
      violations.push(violation('phantom', `${id} was dequeued, but never enqueued`));
    if (!put.has(id)) put.set(id, { from, to });
  }
  const all = [...put].map(([id, time]) => ({ id, put: time, taken: taken.get(id) ?? never }));
  const items = all.filter((item) => item.taken !== never);
  const left = all.filter((item) => item.taken === never && item.put.to < Infinity);
  left.sort((a, b) => a.put.to - b.put.to);
  takes.sort((a, b) => a - b);
  left.forEach((item, i) => {
    const from = takes[i];
    items.push(from === undefined ? item : { ...item, taken: { from, to: Infinity } });
  });
  return { items, violations };
}

/**
 * Finds items that were enqueued before another item but dequeued after it. Sweeps over the enqueues, and
 * compares each item with the one that was dequeued last among all items already enqueued. Items that were
 * never dequeued count as dequeued at Infinity, so no two of them form an inversion.
 */
function inversions(items: readonly Item[]): Violation[] {
  const ranked = items.map((item) => ({ item, ...item.put }));
  const byBegin = [...ranked].sort((a, b) => a.from - b.from);
  const byEnd = [...ranked].sort((a, b) => a.to - b.to);
  let ended = 0;
  let last: Item | undefined;
  return byBegin.flatMap(({ item, from }) => {
    for (let each = byEnd[ended]; each && each.to < from; each = byEnd[++ended])
      if (!last || each.item.taken.from > last.taken.from) last = each.item;
    if (!last || item.taken.to >= last.taken.from) return [];
    const what = `${last.id} was enqueued before ${item.id}, but ${item.id} was dequeued first`;
    return [violation('order inversion', what)];
  });
}

/**
 * Finds calls that wrongly found the queue empty. An item is certainly in the queue from the end of its
 * enqueue to the start of its dequeue.
 */
function falseEmpties(items: readonly Item[], empties: readonly Timed<QueueCall>[]): Violation[] {
  const spans = items
    .map(({ put, taken }) => ({ from: put.to, to: taken.from }))
    .filter(({ from, to }) => from < to)
    .sort((a, b) => a.from - b.from);
  /** The disjoint open intervals during which the queue was not empty. */
  const full: { from: number; to: number }[] = [];
  for (const span of spans) {
    const last = full.at(-1);
    if (last && span.from < last.to) last.to = Math.max(last.to, span.to);
    else full.push({ ...span });
  }
  return empties.flatMap(({ client, from, to }) => {
    const time = lastBefore(full, from);
    if (!time || time.to <= to) return [];
    return [violation('false empty', `${client} found nothing from ${from} to ${to}`)];
  });
}

/** Returns the last interval that starts before `start`. */
function lastBefore(times: readonly Time[], start: number): Time | undefined {
  let [low, high] = [0, times.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((times[middle]?.from ?? Infinity) < start) low = middle + 1;
    else high = middle;
  }
  return times[low - 1];
}

function violation(pattern: string, what: string): Violation {
  return { rule: `FIFO: ${pattern}`, what };
}
