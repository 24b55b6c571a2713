/*
 * Guesses where the bodies with chosen ids are, so that their count can be sliced. etcd cannot report that without
 * visiting all of them. The ids of a queue are usually alike, so the name of one job is enough.
 */
import { toText } from '../../../base/bytes.js';
import { get, type KeyRange, range } from '../../../store/model/operations.js';
import { type GetResult, type KeyValue, kvsOf } from '../../../store/model/results.js';
import { readSliced, type SlicedRead } from '../../../store/read/read-sliced.js';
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

/** Returns the reads for `readyNames`. There are none unless many jobs may wait, and no offer or run has a chosen name. */
export function headProbes({ keys, assigned, head, mayHaveBacklog }: Snapshot): readonly SlicedRead[] {
  if (!mayHaveBacklog || assigned.some(({ stretch }) => stretch.name !== undefined)) return [];
  const keyAt = (priority: number, offset: number): string =>
    keys.lane(priority) + hex(Math.max(0, head + offset), revisionDigits);
  return priorities.map((priority) =>
    firstIn(range(keyAt(priority, -probedRevisions), keyAt(priority, probedRevisions))),
  );
}

/** Returns a chosen name of a ready job, if it finds one. @param probed the responses to `headProbes` */
export async function readyNames(
  snapshot: Snapshot,
  probed: readonly GetResult[],
): Promise<readonly string[]> {
  const { store, keys, at, assigned } = snapshot;
  let kvs = kvsOf(probed);
  // Only offers and runs show reliably where the head is.
  if (probed.length > 0 && kvs.length + assigned.length === 0) {
    const reads = snapshot.laneSlices(keys.ready).map((slice) => firstIn(slice.keys));
    kvs = kvsOf(await readSliced(store, reads, at));
  }
  return kvs.flatMap((kv) => nameIn(keys, kv) ?? []).slice(0, 1);
}

function firstIn(keys: KeyRange): SlicedRead {
  return { read: get(keys, { limit: 1 }), slices: [keys] };
}

/** Returns the name of the job of a list, a held record or a dead letter, if it was chosen. */
function nameIn(keys: ListKeys, kv: KeyValue): string | undefined {
  const key = toText(kv.key);
  if (key.startsWith(keys.live)) return tryDecode(() => listedIn(keys, kv))?.[0]?.stretch.name;
  const name = key.slice(key.lastIndexOf('/') + 1);
  return tryDecode(() => namesFor(name))?.length === 1 ? name : undefined;
}
