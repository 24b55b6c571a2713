/*
 * Any client can replace the entry of one job in a list, an offer or a run:
 *
 *     if   the list is as read, and so is the job
 *     then split the job out of its stretch, and store what takes its place
 *
 * A client's concurrent edits of one list share a transaction, because only one of several could succeed in each round
 * trip. A busy list also changes more often than a distant client can read and write it. After a conflict, the client
 * therefore makes the worker leave its run alone (`touch`), or allows for the jobs that leave a ready list (`splitFront`).
 */
import { isDeepStrictEqual } from 'node:util';
import { type Batched, Batcher } from '../../base/batcher.js';
import { toText } from '../../base/bytes.js';
import { compareStrings } from '../../base/collections.js';
import type { Wait } from '../../base/wait.js';
import { commitExactlyOnceAcrossSessions } from '../../core/commit/exactly-once.js';
import { perClient } from '../../core/context/per-client.js';
import { compare, get, type Op, put, txn } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { hasTooManyOps } from '../../store/request/rejections.js';
import { readsIn } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import { idOf } from '../model/names.js';
import { ListChange, maxCompares } from './change.js';
import { onEnqueued } from './consumer.js';
import { replacing, startsWithin } from './edits.js';
import { listOp } from './intake.js';
import { listKeysOf } from './keys.js';
import type { Entry } from './locate.js';
import { positionsFor } from './positions.js';
import { commitAlone, commitShared, maxSharedBytes } from './shared-commit.js';
import { blockSize, entryAmong, offsetOf, positionAt, slice, type Stretch } from './stretch.js';
import { encodeValue, listIn } from './values.js';

export interface EntryEdit {
  readonly entry: Entry;
  /** The size of the values that `apply` writes. @default 0 */
  readonly bytes?: number;
  /**
   * Adds up to three comparisons of the job, and the writes outside its list.
   *
   * @returns the job's new entry, or undefined if it has left the list
   */
  readonly apply: (change: ListChange, nextPosition: () => string) => Stretch | undefined;
}

type Call = Batched<EntryEdit, boolean>;

/** The edits of one list, and the list as it was last read. */
interface Editing {
  readonly calls: readonly Call[];
  readonly kv: KeyValue;
}

/** The most jobs that `touch` checks. Each nests its transaction one level deeper. */
const maxSampledJobs = 8;
/** The nested comparisons that tell all positions of a block apart. */
const maxFrontDepth = Math.log2(blockSize);
/** By the key of the list. */
const batchers = perClient<Batcher<EntryEdit, boolean>>();

/** @returns false if the job or its list has changed */
export async function editEntry(context: QueueContext, edit: EntryEdit, wait: Wait): Promise<boolean> {
  await context.client.store.untilNextBatch(); // lets the edits until then join the transaction
  return batchers(context.client).use(
    toText(edit.entry.kv.key),
    () => new Batcher((calls) => serve(context, calls)),
    (batcher) => batcher.add(edit, wait),
  );
}

async function serve(context: QueueContext, batch: readonly Call[]): Promise<void> {
  const keys = listKeysOf(context.layout);
  const { txnLimit } = context.client.store;
  // The key of a list stays with its last jobs, so the edits that have to wait still find theirs in it.
  let calls: readonly Call[] = batch.toSorted((a, b) =>
    compareStrings(a.input.entry.stretch.position, b.input.entry.stretch.position),
  );
  let kv = batch.at(-1)?.input.entry.kv;
  for (let hasLost = false; kv && calls[0];) {
    const [{ wait, reject }] = calls;
    const { change, included, later } = build(context, { calls, kv }, hasLost);
    const { maxOps } = txnLimit;
    let rest = later;
    try {
      if (included.length === 0) break;
      const commit: typeof commitAlone = hasLost || later.length > 0 ? commitAlone : commitShared;
      const result = await commit(context, { change, read: get(kv.key) }, wait);
      const { isDone, responses = [] } = result;
      if (isDone && change.isArrival) onEnqueued(context, result.revision);
      if (isDone) for (const { resolve } of included) resolve(true);
      else if (hasLost) break;
      else rest = [...included, ...later];
      const isRun = keys.isRun(toText(kv.key));
      const [current] = readsIn(responses).at(-1)?.kvs ?? [];
      if (!isDone && current?.modRevision === kv.modRevision) break; // a job has changed
      kv = !isDone && isRun ? await touch(context, { calls: rest, kv }, wait.signal) : current;
      hasLost = !isDone;
    } catch (error) {
      if (hasTooManyOps(error) && txnLimit.maxOps < maxOps) continue;
      // After an abort, nothing was written, so the other calls start again.
      if (error === wait.signal.reason) reject(error);
      else for (const call of included) call.reject(error);
      break;
    }
    calls = rest.filter((call) => !call.wait.ended.aborted);
  }
  for (const { resolve } of batch) resolve(false);
}

/** Applies the first edits whose jobs are as they were located. */
function build(
  { client, layout }: QueueContext,
  { calls, kv }: Editing,
  hasLost: boolean,
): { readonly change: ListChange; readonly included: readonly Call[]; readonly later: readonly Call[] } {
  const { txnLimit } = client.store;
  const change = new ListChange(listKeysOf(layout));
  const nextPosition = positionsFor(client);
  const key = toText(kv.key);
  const list = listIn(kv) ?? { stretches: [] };
  const included = new Map<string, Call>();
  const later: Call[] = [];
  let { stretches } = list;
  for (const call of calls) {
    const { entry, bytes = 0, apply } = call.input;
    const { name, stretch } = entry;
    const isSame = isDeepStrictEqual(entryAmong(list.stretches, name, stretch.born), stretch);
    if (!isSame || entry.kv.createRevision !== kv.createRevision || included.has(name)) continue;
    const isFull =
      change.if.length + 4 > txnLimit.scale(maxCompares) || change.bytes + bytes > maxSharedBytes;
    if (included.size > 0 && isFull) later.push(call);
    else {
      const edited = apply(change, nextPosition);
      stretches = replacing(stretches, entry, edited ? [edited] : []);
      included.set(name, call);
    }
  }
  const [whole] = list.stretches;
  const isWaitingList = !key.startsWith(change.keys.assigned);
  if (hasLost && isWaitingList && whole && whole.count > 1) {
    const offsets = included.keys().map((name) => offsetOf(whole, name, whole.born));
    const depth = txnLimit.scale(maxFrontDepth);
    splitFront(change, { whole, parts: stretches, offset: Math.min(...offsets), depth });
  } else {
    change.expect(key, kv.modRevision);
    // The dispatcher compares the list, so frequent replacements that rewrote it would delay all jobs.
    const isChanged = encodeValue({ stretches }) !== encodeValue({ stretches: list.stretches });
    if (isChanged && isWaitingList) change.split(key, stretches);
    else if (isChanged) change.rewrite(key, { ...list, stretches });
  }
  return { change, included: [...included.values()], later };
}

interface Split {
  readonly whole: Stretch;
  readonly parts: readonly Stretch[];
  /** The offset of the first edited job. */
  readonly offset: number;
  readonly depth: number;
}

/**
 * Splits a ready list even if its first jobs have been offered since it was read. etcd finds the first job that is left
 * by a binary search, and stores the part that starts there.
 */
function splitFront(change: ListChange, { whole, parts, offset, depth }: Split): void {
  const { keys } = change;
  const key = keys.listOf(whole);
  const last = Math.min(offset, 2 ** depth - 1);
  const front = (from: number, to: number): Op => {
    if (from === to)
      return from < offset ? listOp(keys, slice(whole, from, offset)) : put(keys.duplicate(0), '');
    const middle = Math.ceil((from + to) / 2);
    const [isPast] = startsWithin(key, positionAt(whole, middle), positionAt(whole, to));
    return txn({ if: [isPast], then: [front(middle, to)], else: [front(from, middle - 1)] });
  };
  change.if.push(...startsWithin(key, whole.position, positionAt(whole, last)));
  change.split(key, parts.slice(Math.sign(offset)));
  change.change(front(0, last));
  change.isArrival = true;
}

/**
 * Makes a worker leave its run unchanged, if one of the jobs is as it was located. Otherwise, no edit would follow.
 *
 * @returns the run, unless it is gone or the response was lost
 */
async function touch(
  { client, layout }: QueueContext,
  { calls: batch, kv: { key, createRevision } }: Editing,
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
