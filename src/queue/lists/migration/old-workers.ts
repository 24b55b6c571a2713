/* Finds the workers of format 1, which must be gone before a queue is converted. */
import { toText } from '../../../base/bytes.js';
import { untilAborted } from '../../../base/cancellation.js';
import { raceSignal } from '../../../base/wait.js';
import { contentOf } from '../../../core/wait-queue/ticket-value.js';
import { get, prefix } from '../../../store/model/operations.js';
import { type KeyValue, kvsOf } from '../../../store/model/results.js';
import { scanSlices } from '../../../store/read/read-sliced.js';
import { readTogether } from '../../../store/read/read-together.js';
import type { Store } from '../../../store/store.js';
import { finestSlices } from '../../model/id-slices.js';
import type { OldKeys } from './old-keys.js';
import type { Steps } from './steps.js';

/** A busy worker has no key of its own between two jobs. It counts as gone if it claims none for this long. */
const quietMs = 1_000;

/** Returns a key that an old worker has written, and that has its holder. */
export async function findOldWorker(steps: Steps): Promise<KeyValue | undefined> {
  const { worker, hasKeepers } = await inspectProcesses(steps);
  if (worker || !hasKeepers) return worker;
  return (await nextClaim(steps)) ?? (await inspectProcesses(steps)).worker;
}

async function inspectProcesses(
  steps: Steps,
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

async function nextClaim({ client: { store, runtime }, old, signal }: Steps): Promise<KeyValue | undefined> {
  const {
    promise: claim,
    resolve,
    reject,
  }: PromiseWithResolvers<KeyValue | undefined> = Promise.withResolvers();
  // Without a watch, the next read reports the outage.
  let timer = runtime.setTimer(store.timeoutMs, () => resolve(undefined));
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
        const put = events.findLast(({ type }) => type === 'put');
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
  { client: { store }, old, signal }: Steps,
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

/** Resolves when an old process leaves the queue or a conversion removes it, and when the signal aborts. */
export async function untilProcessLeaves(store: Store, old: OldKeys, signal: AbortSignal): Promise<void> {
  try {
    for await (const notice of store.watch(prefix(old.keepers), { signal }))
      if (notice.kind === 'events' && notice.events.some(({ type }) => type === 'delete')) return;
  } catch {
    await untilAborted(signal);
  }
}
