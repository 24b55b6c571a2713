/*
 * Guesses where the bodies with chosen ids are, so that their count can be sliced. etcd cannot report that without
 * visiting all of them. The ids of a queue are usually alike, so the name of one job is enough.
 */
import { toText } from '../../../base/bytes.js';
import { get, type KeyRange, range } from '../../../store/model/operations.js';
import { type GetResult, type KeyValue, kvsOf } from '../../../store/model/results.js';
import { readSliced } from '../../../store/read/read-sliced.js';
import { priorities } from '../../model/keys.js';
import { namesFor } from '../../model/names.js';
import { maxSmall } from '../../read/count-slicer.js';
import { tryDecode } from '../../read/try-decode.js';
import type { ListKeys } from '../keys.js';
import { hex, revisionDigits } from '../stretch.js';
import { listedIn } from './in-order.js';
import type { Snapshot } from './snapshot.js';

const maxCuts = 200;
/** Later digits of a number are unlikely to be the first that differs among many ids. */
const maxDigits = 10;
/** A probe covers the lists that are this many revisions from the head of the queue. */
const probedRevisions = 4;

/** Returns names that divide the names which are like this one: they start as it does, and continue otherwise. */
export function cutsAround(name: string): readonly string[] {
  const cuts = name.matchAll(/%..|[\da-f]{8,}|\d+|[A-Za-z]+/g).flatMap(({ 0: word, index }) => {
    const after = (start: string, alphabet: string): readonly string[] =>
      Array.from(alphabet, (next) => name.slice(0, index) + start + next);
    if (word.startsWith('%')) return [];
    if (!/\d/.test(word)) return after('', 'EJOTYdhlpt');
    const digits = /\D/.test(word) ? '123456789abcdef' : '123456789';
    const starts = Array.from({ length: Math.min(word.length, maxDigits) }, (_, i) => word.slice(0, i));
    // Up to half of all consecutive numbers start with 1.
    return [...starts, '1'].flatMap((start) => after(start, digits));
  });
  return cuts.take(maxCuts).toArray();
}

/** Returns a chosen name among the offers and runs, and one of each large state. @param results of `countReads` */
export function knownNames({ keys, assigned }: Snapshot, results: readonly GetResult[]): readonly string[] {
  const firsts = results.flatMap(({ count, kvs }) => (count > maxSmall ? kvs.slice(0, 1) : []));
  const name = assigned.find(({ stretch }) => stretch.name !== undefined)?.stretch.name;
  return [...firsts.flatMap((kv) => nameIn(keys, kv) ?? []), ...(name === undefined ? [] : [name])];
}

/** Returns a chosen name of a ready job. It reads only if many may be waiting, and no offer or run has such a name. */
export async function readyNames(snapshot: Snapshot): Promise<readonly string[]> {
  const { store, keys, at, assigned, head } = snapshot;
  if (!snapshot.mayHaveBacklog || assigned.some(({ stretch }) => stretch.name !== undefined)) return [];
  const firstsIn = async (slices: readonly KeyRange[]): Promise<readonly KeyValue[]> => {
    const reads = slices.map((slice) => ({ read: get(slice, { limit: 1 }), slices: [slice] }));
    return kvsOf(await readSliced(store, reads, at));
  };
  const keyAt = (priority: number, offset: number): string =>
    keys.lane(priority) + hex(Math.max(0, head + offset), revisionDigits);
  let kvs = await firstsIn(
    priorities.map((priority) => range(keyAt(priority, -probedRevisions), keyAt(priority, probedRevisions))),
  );
  // Only offers and runs show reliably where the head is.
  if (kvs.length + assigned.length === 0)
    kvs = await firstsIn(snapshot.laneSlices(keys.ready).map((slice) => slice.keys));
  return kvs.flatMap((kv) => nameIn(keys, kv) ?? []).slice(0, 1);
}

/** Returns the name of the job of a list, a held record or a dead letter, if it was chosen. */
function nameIn(keys: ListKeys, kv: KeyValue): string | undefined {
  const key = toText(kv.key);
  if (key.startsWith(keys.live)) return tryDecode(() => listedIn(keys, kv))?.[0]?.stretch.name;
  const name = key.slice(key.lastIndexOf('/') + 1);
  return tryDecode(() => namesFor(name))?.length === 1 ? name : undefined;
}
