/*
 * `cancel` and `forceRelease` *mark* one job in its run:
 *
 *     if   the run is as read, and the job's body still exists
 *     then split the job out of its stretch, and mark it
 *
 * A busy worker rewrites its run more often than a distant client can read and write it. A client that loses therefore
 * writes the run without changing it, and the worker leaves it alone until the next write. A client's concurrent marks
 * of one run share a transaction, because only one of several could succeed in each round trip.
 */
import { toText } from '../../base/bytes.js';
import { type Batched, Batcher } from '../../base/batcher.js';
import type { Wait } from '../../base/wait.js';
import { commitExactlyOnceAcrossSessions } from '../../core/commit/exactly-once.js';
import { perClient } from '../../core/context/per-client.js';
import { messageOf } from '../../core/hold/request-release.js';
import type { ReleaseMessage } from '../../core/session/release-message.js';
import { compare, get, type Op, put, remove, txn } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { jobsPerTransaction, readsIn } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import { conflict, editJob } from '../model/edit.js';
import type { AtRevision, RunningLocation } from '../model/location.js';
import { encode } from '../model/records.js';
import { ListChange } from './change.js';
import { replacing } from './edits.js';
import { listKeysOf } from './keys.js';
import type { Entry, Listed } from './locate.js';
import { idOf, offsetOf, type Stretch } from './stretch.js';
import { listIn, type Run } from './values.js';

interface Mark {
  readonly entry: Entry;
  /** Adds the writes outside the run. @returns the marked job */
  readonly apply: (change: ListChange) => Stretch;
}

/** The marks of one run, and the run as it was read. */
interface Marking {
  readonly batch: readonly Batched<Mark, boolean>[];
  readonly kv: KeyValue;
}

/** The most jobs that `touch` checks. Each nests its transaction one level deeper. */
const maxSampledJobs = 8;

/** By the key of the run. */
const batchers = perClient<Batcher<Mark, boolean>>();

/** See `StoredForm.requestStop`. */
export async function requestStop(
  context: QueueContext,
  { location: { id, entry } }: AtRevision<Listed<RunningLocation>>,
  wait: Wait,
): Promise<boolean> {
  if (entry.stretch.cancel) return true;
  const cancel = messageOf(context.client, 'cancelled');
  const apply = (change: ListChange): Stretch => {
    change.add(put(context.layout.cancelOf(id), encode({ at: cancel.at })));
    return { ...entry.stretch, cancel };
  };
  return mark(context, { entry, apply }, wait);
}

/** See `StoredForm.forceRelease`. */
export function forceRelease(
  context: QueueContext,
  { id, message }: { id: string; message: ReleaseMessage },
  wait: Wait,
): Promise<boolean> {
  return editJob<boolean>(context, id, wait, async ({ location }) => {
    if (location.state !== 'running' || !location.claim) return false;
    const { entry } = location as Listed<RunningLocation>;
    const apply = (change: ListChange): Stretch => {
      change.add(remove(change.keys.progressOf(entry.name, entry.kv.createRevision)));
      return change.markLost(entry, message);
    };
    return (await mark(context, { entry, apply }, wait)) || conflict;
  });
}

/** @returns false if the job has changed, or has to wait for the next transaction */
function mark(context: QueueContext, request: Mark, wait: Wait): Promise<boolean> {
  const serve = async (batch: readonly Batched<Mark, boolean>[]): Promise<void> => {
    const [first] = batch;
    if (!first) return;
    const { signal } = first.wait;
    try {
      const { kv } = first.input.entry;
      const touched =
        (await commitMarks(context, { batch, kv }, signal)) || (await touch(context, { batch, kv }, signal));
      if (typeof touched === 'object') await commitMarks(context, { batch, kv: touched }, signal);
    } catch (error) {
      if (error !== signal.reason) throw error;
      first.reject(error); // nothing was written, so the other calls start again
    }
    for (const { resolve } of batch) resolve(false);
  };
  const key = toText(request.entry.kv.key);
  return batchers(context.client).use(
    key,
    () => new Batcher(serve),
    (batcher) => batcher.add(request, wait),
  );
}

/** Marks the jobs that are unchanged since they were located, and resolves their calls. @returns false on a conflict */
async function commitMarks(
  { client, layout }: QueueContext,
  { batch, kv }: Marking,
  signal: AbortSignal,
): Promise<boolean> {
  const change = new ListChange(listKeysOf(layout));
  const run = listIn<Run>(kv);
  let stretches = run?.stretches ?? [];
  const marked = [];
  for (const call of batch.slice(0, client.store.txnLimit.scale(jobsPerTransaction))) {
    const { entry, apply } = call.input;
    const { name, stretch } = entry;
    const current = stretches.find((each) => offsetOf(each, name, stretch.born) >= 0);
    const isSame = current && !current.cancel === !stretch.cancel && !current.lost === !stretch.lost;
    if (!isSame || entry.kv.createRevision !== kv.createRevision) continue;
    change.if.push(compare.createRevision(change.keys.body(name), '=', BigInt(stretch.born)));
    stretches = replacing(stretches, entry, [apply(change)]);
    marked.push(call);
  }
  if (!run || marked.length === 0) return true;
  change.expect(toText(kv.key), kv.modRevision);
  change.rewrite(toText(kv.key), { ...run, stretches });
  const { isDone } = await commitExactlyOnceAcrossSessions(client, change.toMove(), signal);
  if (isDone) for (const { resolve } of marked) resolve(true);
  return isDone;
}

/**
 * Makes a worker leave its run unchanged, if one of the jobs is as it was located. Otherwise, no mark would follow.
 *
 * @returns the run, unless it is gone or the response was lost
 */
async function touch(
  { client, layout }: QueueContext,
  { batch, kv: { key, createRevision } }: Marking,
  signal: AbortSignal,
): Promise<KeyValue | undefined> {
  const change = new ListChange(listKeysOf(layout));
  change.change(put(key, '', { ignoreValue: true }));
  const { then } = change.toMove();
  const step = Math.ceil(batch.length / client.store.txnLimit.scale(maxSampledJobs));
  let ops: readonly Op[] = [];
  for (const { input } of batch.filter((_, i) => i % step === 0)) {
    const { name, stretch } = input.entry;
    const isUnchanged = [
      compare.createRevision(change.keys.body(name), '=', BigInt(stretch.born)),
      compare.modRevision(change.keys.pointer(name, stretch.born), '<', createRevision),
      compare.createRevision(layout.cancelOf(idOf(name)), stretch.cancel ? '>' : '=', 0n),
    ];
    ops = [txn({ if: isUnchanged, then, else: ops })];
  }
  const parts = { if: [compare.createRevision(key, '=', createRevision)], then: [...ops, get(key)] };
  const { responses = [] } = await commitExactlyOnceAcrossSessions(client, parts, signal);
  return readsIn(responses)[0]?.kvs[0];
}
