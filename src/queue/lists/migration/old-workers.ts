/* Finds the workers of format 1, which must be gone before a queue is converted. */
import { toText } from '../../../base/bytes.js';
import { UnavailableError } from '../../../base/errors.js';
import { sleep } from '../../../base/runtime.js';
import { raceSignal } from '../../../base/wait.js';
import { contentOf } from '../../../core/wait-queue/ticket-value.js';
import { get, prefix, type RangeLike, toRange } from '../../../store/model/operations.js';
import { type KeyValue, kvsOf } from '../../../store/model/results.js';
import { scanSlices } from '../../../store/read/read-sliced.js';
import { readTogether } from '../../../store/read/read-together.js';
import { watchKeys } from '../../limits/watch-keys.js';
import type { QueueContext } from '../../model/context.js';
import { finestSlices } from '../../model/id-slices.js';
import { formatKey } from '../stored-format.js';
import { OldKeys } from './old-keys.js';
import type { ConversionSteps } from './steps.js';

/** A busy worker has no key of its own between two jobs. It counts as gone if it claims none for this long. */
const quietMs = 1_000;

/** Returns a key that an old worker has written, and that has its holder. */
export async function findOldWorker(steps: ConversionSteps): Promise<KeyValue | undefined> {
  const { worker, hasKeepers } = await inspectProcesses(steps);
  if (worker || !hasKeepers) return worker;
  return (await nextClaim(steps)) ?? (await inspectProcesses(steps)).worker;
}

async function inspectProcesses(
  steps: ConversionSteps,
): Promise<{ worker: KeyValue | undefined; hasKeepers: boolean }> {
  const { client, old, signal } = steps;
  const reads = [
    get(prefix(old.keepers), { countOnly: true }),
    get(prefix(old.rate), { sort: ['create', 'descend'], limit: 1 }),
    ...old.waitQueues.map((each) => get(each, { limit: 1 })),
  ];
  const { revision, results } = await readTogether(client.store, reads, { signal });
  const [keepers, rate, ...tickets] = results;
  // A ticket is rewritten when it gets its tokens, and then outlasts its process.
  const waiting = kvsOf(tickets)[0] ?? rate?.kvs.find(({ version }) => version === 1n);
  const worker = waiting ?? (await readActive(steps, revision)).claims[0];
  return { worker, hasKeepers: keepers?.count !== 0 };
}

async function nextClaim({
  client: { store, runtime },
  old,
  signal,
}: ConversionSteps): Promise<KeyValue | undefined> {
  const {
    promise: claim,
    resolve,
    reject,
  }: PromiseWithResolvers<KeyValue | undefined> = Promise.withResolvers();
  const unwatched = `could not watch ${old.active} within ${store.timeoutMs} ms. Retry later.`;
  let timer = runtime.setTimer(store.timeoutMs, () => reject(new UnavailableError(unwatched)));
  const watch = store.listen(
    prefix(old.active),
    {},
    {
      created: () => {
        timer.cancel();
        timer = runtime.setTimer(quietMs, () => resolve(undefined));
      },
      resumed: () => {},
      events: (_, events) => {
        const put = events.find(({ type, kv }) => type === 'put' && kv.lease !== 0n);
        if (put) resolve(put.kv);
      },
      ended: reject,
    },
  );
  return raceSignal(claim, signal).finally(() => {
    timer.cancel();
    watch.cancel();
  });
}

/** Reads the claims of running jobs, and the records of the *orphans*, which have lost theirs. */
export async function readActive(
  { client: { store }, old, signal }: ConversionSteps,
  revision: bigint,
): Promise<{ readonly claims: readonly KeyValue[]; readonly orphans: readonly KeyValue[] }> {
  const slices = finestSlices(store, old.active, 1).map((keys) => ({ keys, isLikelyEmpty: true }));
  const pages = await Array.fromAsync(scanSlices(store, slices, { pageSize: 500, revision, signal }));
  const kvs = pages.flatMap((page) => page.kvs);
  const pathOf = ({ key }: KeyValue): readonly string[] => toText(key).slice(old.active.length).split('/');
  // Another application's key without a lease would never go away.
  const claims = kvs.filter((kv) => pathOf(kv).length > 1 && kv.lease !== 0n);
  const claimed = new Set(claims.map((kv) => pathOf(kv)[0]));
  return { claims, orphans: kvs.filter((kv) => pathOf(kv).length === 1 && !claimed.has(pathOf(kv)[0])) };
}

export function describeWorker(kv: KeyValue): string {
  const holder = contentOf(kv)?.holder;
  return holder ? JSON.stringify(holder.name) : `the one that wrote ${toText(kv.key)}`;
}

/**
 * Waits until an old worker may be gone, or the signal aborts. The keys of a busy worker change all the time, so it
 * also waits for `delayMs`, unless an old process leaves the queue. Never rejects.
 *
 * @param worker a key that it has written
 */
export async function untilWorkerMayBeGone(
  { client, layout }: Pick<QueueContext, 'client' | 'layout'>,
  worker: KeyValue,
  { delayMs, signal: outer }: { readonly delayMs: number; readonly signal: AbortSignal },
): Promise<void> {
  const stop = new AbortController();
  const signal = AbortSignal.any([outer, stop.signal]);
  const until = (keys: RangeLike, isDone: (kvs: readonly KeyValue[]) => boolean): Promise<void> =>
    watchKeys(client, { range: toRange(keys), signal }, ({ kvs }) => isDone(kvs));
  let most = 0;
  const hasLeft = until(prefix(new OldKeys(layout).keepers), ({ length }) => {
    most = Math.max(most, length);
    return length < most;
  });
  const delay = sleep(client.runtime, delayMs, { signal, background: true }).catch(() => {});
  const hasChanged = until(worker.key, ([kv]) => kv?.modRevision !== worker.modRevision);
  const isConverted = until(formatKey(layout, 2), ({ length }) => length > 0);
  await Promise.race([Promise.all([hasChanged, Promise.race([hasLeft, delay])]), isConverted]);
  stop.abort();
}
