import { toText } from '../../base/bytes.js';
import { sleep } from '../../base/runtime.js';
import type { Wait } from '../../base/wait.js';
import { get, type GetOp, prefix } from '../../store/model/operations.js';
import { type KeyValue, kvsOf } from '../../store/model/results.js';
import { readTogether } from '../../store/read/read-together.js';
import { backoffMs, conflictBackoff } from '../../store/request/retry.js';
import type { QueueContext } from './context.js';
import type { QueueLayout } from './keys.js';
import type { LocateContext } from './locate.js';
import type { AtRevision, JobLocation } from './location.js';

/** The result of an attempt whose comparisons failed. */
export const conflict: unique symbol = Symbol('conflict');

export const conflictsBeforeTurn = 2;
const turnPollMs = 10;
/** The longest that a stalled process can delay the edits of others. */
const maxTurnMs = 1_000;

/**
 * Runs the compare-and-swap loop of `replace`, `change` and `cancel`.
 *
 * An attempt succeeds only if no other process edits the job during its round trips, so near processes would
 * starve distant ones. A call that keeps losing therefore requests a turn, and other calls wait for it. They also
 * wait for a dispatcher's turn. Turns only provide fairness: the comparisons of each attempt keep it safe.
 */
export async function editJob<T>(
  context: QueueContext & LocateContext,
  id: string,
  wait: Wait,
  attempt: (found: AtRevision<JobLocation>, isRetry: boolean) => Promise<T | typeof conflict>,
): Promise<T> {
  const { client, layout, form } = context;
  const { runtime, store } = client;
  const { signal } = wait;
  let ownTurn: string | undefined;
  try {
    for (let attempts = 1; ; attempts++) {
      let found = await form.locate(context, id, { signal, also: firstTurns(layout, id) });
      const hasWaited = await waitForTurns(context, { id, first: found.also, ownTurn }, wait);
      if (hasWaited) found = await form.locate(context, id, { signal });
      const result = await attempt(found, hasWaited || attempts > 1);
      if (result !== conflict) return result;
      wait.conflicts++;
      if (attempts < conflictsBeforeTurn) continue;
      wait.setReason(
        `job ${JSON.stringify(id)} was not as expected in ${attempts} attempts. Nothing was changed. Retry later. If this persists, check whether another application overwrote the key ${layout.job(id)}.`,
      );
      if (ownTurn)
        await sleep(runtime, backoffMs(runtime, attempts - conflictsBeforeTurn, conflictBackoff), { signal });
      ownTurn ??= layout.turnsOf(id) + runtime.id().toString(16);
      const key = ownTurn;
      const requesting = wait
        .race(client.session())
        .then(({ leaseId }) => store.put(key, '', { lease: leaseId, signal }));
      await requesting.catch(() => {}); // `cancel` must also work while etcd is over quota
    }
  } finally {
    if (ownTurn) void store.remove(ownTurn).catch(() => {}); // if this fails, the next call deletes it
  }
}

interface Turns {
  readonly id: string;
  readonly first: KeyValue | undefined;
  readonly ownTurn: string | undefined;
}

/** Waits until no other call or dispatcher has an earlier turn, and deletes turns that last too long. @returns whether it waited */
async function waitForTurns(
  { client, layout }: QueueContext,
  { id, first, ownTurn }: Turns,
  wait: Wait,
): Promise<boolean> {
  const { runtime, store } = client;
  const { signal } = wait;
  /** When this call first saw each turn. */
  const seenAt = new Map<bigint, number>();
  while (first && toText(first.key) !== ownTurn) {
    const cause =
      toText(first.key) === layout.dispatcherTurn
        ? 'a worker had paused the edits of this queue to start its jobs'
        : `other processes kept editing job ${JSON.stringify(id)}`;
    wait.setReason(`${cause}. Nothing was changed. Retry later.`);
    const since = seenAt.getOrInsert(first.createRevision, runtime.now());
    if (runtime.now() - since >= maxTurnMs) await store.remove(first.key, { signal }).catch(() => {});
    await sleep(runtime, turnPollMs, { signal });
    [first] = kvsOf((await readTogether(store, firstTurns(layout, id), { signal })).results);
  }
  return seenAt.size > 0;
}

function firstTurns(layout: QueueLayout, id: string): readonly GetOp[] {
  return [
    get(layout.dispatcherTurn),
    get(prefix(layout.turnsOf(id)), { sort: ['create', 'ascend'], limit: 1 }),
  ];
}
