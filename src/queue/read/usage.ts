import { stringifyDeep } from '../../base/json.js';
import { get, type KeyRange, prefix, range } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { readSliced } from '../../store/read/read-sliced.js';
import { scan } from '../../store/read/scan.js';
import type { Store } from '../../store/store.js';
import { openReader } from './open-reader.js';
import { layoutOf, type QueueId } from './queue-id.js';
import { listRecent } from './recent.js';

/** The size of the sample, if all of the database is live. It has over 40 values, even of the largest size. */
const sampleBytes = 64 * 2 ** 20;
/** What etcd stores with each key, besides its name and value. */
const overheadBytes = 80;
/** Each level visits the keys again, so a long common prefix of ids is not followed to its end. */
const maxDepth = 12;
/** What can follow a prefix of a key: nothing, or printable ASCII. Eight digits divide generated ids equally. */
const characters = ['', ...Array.from({ length: 94 }, (_, i) => String.fromCharCode(0x21 + i))];

/** The keys of one kind in one queue. `bytes` is an estimate. */
export interface QueueUsage {
  readonly queue: string;
  readonly kind: 'results' | 'kept' | 'cancelled' | 'dead' | 'jobs' | 'recent';
  readonly count: number;
  readonly bytes: number;
}

/**
 * Estimates the space that the live keys of queues use, largest first. etcd cannot report the size of
 * a value, so this reads the same share of all keys: a fixed number per queue would miss a few huge values.
 */
export async function estimateQueues(
  store: Store,
  queues: readonly QueueId[],
  inUseBytes: number,
): Promise<readonly QueueUsage[]> {
  const share = Math.min(1, sampleBytes / inUseBytes);
  const sampled = { count: 0, bytes: 0 };

  /** Divides a prefix by the next character, and further where chosen ids are alike, to spread the sample. */
  async function* slicesOf(
    start: string,
    total?: number,
    depth = 1,
  ): AsyncGenerator<readonly [KeyRange, number]> {
    const ranges = characters.map((each) => (each ? prefix(start + each) : range(start, `${start}!`)));
    const reads = ranges.map((keys) => ({ read: get(keys, { countOnly: true }), slices: [keys] }));
    const counts = (await readSliced(store, reads, { revision: 0n })).map(({ count }) => count);
    const all = total ?? counts.reduce((sum, count) => sum + count);
    for (const [i, keys] of ranges.entries()) {
      const count = counts[i] ?? 0;
      const isCoarse = i > 0 && depth < maxDepth && share < 1 && count > Math.max(32 / share, all / 32);
      if (isCoarse) yield* slicesOf(`${start}${characters[i]}`, all, depth + 1);
      else if (count > 0) yield [keys, count];
    }
  }

  async function meanBytes(
    keys: KeyRange,
    wanted: number,
    extraBytes: (kv: KeyValue) => number,
  ): Promise<number> {
    // Every slice costs at least one value, which adds up over many queues with huge values.
    if (sampled.bytes > 4 * sampleBytes) return sampled.bytes / sampled.count;
    const { count, bytes } = sampled;
    for await (const kvs of scan(store, keys, { pageSize: Math.min(wanted, 100) })) {
      sampled.count += kvs.length;
      for (const kv of kvs) sampled.bytes += kv.key.length + kv.value.length + overheadBytes + extraBytes(kv);
      if (sampled.count - count >= wanted || sampled.bytes > 4 * sampleBytes) break;
    }
    return (sampled.bytes - bytes) / (sampled.count - count) || 0;
  }

  const usages: QueueUsage[] = [];
  for (const layout of queues.map(layoutOf)) {
    const queue = layout.name;
    const reader = openReader(store, layout);
    for (const kind of ['results', 'kept', 'cancelled', 'dead', 'jobs'] as const) {
      const usage = { queue, kind, count: 0, bytes: 0 };
      const extraBytes = (kv: KeyValue): number => (kind === 'jobs' ? reader.stateBytes(kv) : 0);
      for await (const [keys, count] of slicesOf(layout[kind])) {
        usage.count += count;
        usage.bytes += count * (await meanBytes(keys, Math.ceil(count * share), extraBytes));
      }
      usages.push(usage);
    }
    // Records are few and limited in size, so the newest page represents them.
    const { jobs, total } = await listRecent(store, layout, { limit: 100 });
    const recordBytes = Buffer.byteLength(stringifyDeep(jobs)) / (jobs.length || 1) + overheadBytes;
    usages.push({ queue, kind: 'recent', count: total, bytes: total * recordBytes });
  }
  return usages.sort((a, b) => b.bytes - a.bytes);
}
