/*
 * Every `ListChange` writes `moves`, so the store cannot combine two of them into one request. A client therefore merges
 * its concurrent edits of a queue into one transaction. If that fails, each is sent alone.
 */
import { type Batched, Batcher } from '../../base/batcher.js';
import { isConclaveError } from '../../base/errors.js';
import type { Wait } from '../../base/wait.js';
import { commitExactlyOnceAcrossSessions, type ExactlyOnceResult } from '../../core/commit/exactly-once.js';
import { perClient } from '../../core/context/per-client.js';
import type { GetOp } from '../../store/model/operations.js';
import type { QueueContext } from '../model/context.js';
import { ListChange, maxCompares } from './change.js';

/** A larger change goes alone, so that etcd cannot reject the others for its size. */
export const maxSharedBytes: number = 32 * 1024;

export interface Edit {
  readonly change: ListChange;
  /** Runs if the change is sent alone, whether it is applied or not. */
  readonly read: GetOp;
}

type Call = Batched<Edit, ExactlyOnceResult | undefined>;

/** By the prefix of the queue. */
const batchers = perClient<Batcher<Edit, ExactlyOnceResult | undefined>>();

/** Commits a change exactly once. The result has no responses if it was applied together with others. */
export async function commitShared(
  context: QueueContext,
  edit: Edit,
  wait: Wait,
): Promise<ExactlyOnceResult> {
  if (edit.change.bytes > maxSharedBytes) return commitAlone(context, edit, wait);
  const result = await batchers(context.client).use(
    context.layout.prefix,
    () => new Batcher((calls) => serve(context, calls)),
    (batcher) => batcher.add(edit, wait),
  );
  return result ?? commitAlone(context, edit, wait);
}

export function commitAlone(
  { client }: QueueContext,
  { change, read }: Edit,
  { signal }: Wait,
): Promise<ExactlyOnceResult> {
  return commitExactlyOnceAcrossSessions(client, { ...change.toMove([read]), else: [read] }, signal);
}

async function serve(context: QueueContext, calls: readonly Call[]): Promise<void> {
  const budget = context.client.store.txnLimit.scale(maxCompares);
  const merged: { readonly change: ListChange; readonly calls: Call[] }[] = [];
  for (const call of calls) {
    const { change } = call.input;
    let last = merged.at(-1);
    if (
      !last ||
      last.change.if.length + change.if.length > budget ||
      last.change.bytes + change.bytes > maxSharedBytes
    ) {
      last = { change: new ListChange(change.keys), calls: [] };
      merged.push(last);
    }
    last.change.include(change);
    last.calls.push(call);
  }
  await Promise.all(merged.map((each) => commitMerged(context, each)));
}

async function commitMerged(
  context: QueueContext,
  { change, calls }: { readonly change: ListChange; readonly calls: readonly Call[] },
): Promise<void> {
  const [first, second] = calls;
  if (!first) return;
  if (!second) return commitAlone(context, first.input, first.wait).then(first.resolve, first.reject);
  const { signal } = first.wait;
  try {
    const result = await commitExactlyOnceAcrossSessions(context.client, change.toMove(), signal);
    for (const { resolve } of calls) resolve(result.isDone ? { ...result, responses: undefined } : undefined);
  } catch (error) {
    // After these errors, nothing was written, and one of the calls may be the cause.
    const isRepeatable = error === signal.reason || isConclaveError(error, 'INVALID_REQUEST');
    if (isRepeatable) for (const { resolve } of calls) resolve(undefined);
    else for (const { reject } of calls) reject(error);
  }
}
