import { toText } from '../../base/bytes.js';
import { serializable } from '../../base/serializable.js';
import { get, prefix } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { readTogether } from '../../store/read/read-together.js';
import type { QueueContext } from '../model/context.js';
import type { QueueLayout } from '../model/keys.js';
import { runningAt } from '../model/location.js';
import { countReads, countsIn } from './counts.js';
import { type RunningJob, runningJobOf } from './job-info.js';

/** A snapshot of a queue at one etcd revision. */
export interface QueueState {
  readonly revision: bigint;
  readonly isPaused: boolean;
  /** The number of jobs that workers can claim. */
  readonly ready: number;
  /** The number of jobs waiting for their due time. */
  readonly delayed: number;
  /** The number of jobs waiting for a free slot in their group. */
  readonly grouped: number;
  /** The number of jobs waiting for their dependencies, plus pending next runs (`replace`). */
  readonly held: number;
  readonly dead: number;
  readonly running: readonly RunningJob[];
  /** The number of processes waiting for a job. */
  readonly workers: number;
}

/** See `Queue.inspect`. Costs one read, in which etcd counts the waiting jobs. */
export async function inspectQueue({ client, layout }: QueueContext): Promise<QueueState> {
  client.closing.throwIfAborted();
  const { revision, results } = await readTogether(client.store, [
    get(prefix(layout.active)),
    get(layout.paused, { keysOnly: true }),
    ...countReads(layout),
  ]);
  const [active, paused, ...counted] = results;
  const { jobs, workers } = countsIn(layout, counted);
  const running = runningIn(layout, active.kvs);
  return serializable({ revision, isPaused: paused.kvs.length > 0, ...jobs, workers, running });
}

/** @param kvs the running jobs and their claims */
function runningIn(layout: QueueLayout, kvs: readonly KeyValue[]): readonly RunningJob[] {
  const keys = kvs.map((kv) => ({ kv, ...layout.parse(toText(kv.key)) }));
  const claims = new Map(keys.filter(({ role }) => role === 'claim').map(({ id, kv }) => [id, kv]));
  return keys
    .filter(({ role }) => role === 'running')
    .map(({ id, kv }) => runningJobOf(runningAt(kv, claims.get(id))));
}
