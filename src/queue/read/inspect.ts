import { toText } from '../../base/bytes.js';
import { isoTime, isTime } from '../../base/runtime.js';
import { readContent } from '../../line/ticket-value.js';
import { type Holder, isHolder } from '../../session/holder.js';
import { get, prefix } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import type { KeyValue } from '../../store/model/results.js';
import { attemptOf, decode, recordIn } from '../model/records.js';
import { idIn } from '../model/lane.js';
import type { QueueContext } from '../model/context.js';

/** A job that a worker has claimed. */
export interface RunningJob {
  readonly id: string;
  readonly attempt: number;
  readonly holder: Holder | undefined;
  /** The time the job was claimed, by the worker's clock, in ISO 8601 format. */
  readonly since: string | undefined;
  /** The latest value that the worker passed to `progress`. */
  readonly progress: unknown;
  /** Whether the job's worker was lost and the job has yet to be returned to the queue. */
  readonly isOrphan: boolean;
}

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
  /** The number of jobs waiting for their dependencies, plus pending reruns of running jobs (`replace`). */
  readonly held: number;
  readonly dead: number;
  readonly running: readonly RunningJob[];
  /** The number of processes waiting for a job. */
  readonly workers: number;
}

/** See `Queue.inspect`. One read: the store counts the keys, and sends no waiting job. */
export async function inspect({ connection, layout }: QueueContext): Promise<QueueState> {
  connection.closing.throwIfAborted();
  const count = (keys: string): ReturnType<typeof get> => get(prefix(keys), { countOnly: true });
  const { revision, results } = await readTogether(connection.store, [
    get(prefix(layout.active)),
    get(layout.paused, { keysOnly: true }),
    count(layout.ready.prefix),
    count(layout.delayed),
    count(`${layout.prefix}group/`),
    count(layout.dead),
    count(layout.waiting),
    count(layout.held),
  ]);
  const [active, paused, ready, delayed, grouped, dead, workers, held] = results;
  return {
    revision,
    isPaused: paused.kvs.length > 0,
    ready: ready.count,
    delayed: delayed.count,
    grouped: grouped.count,
    held: held.count,
    dead: dead.count,
    workers: workers.count,
    running: runningIn(active.kvs, layout.active),
  };
}

/** @param kvs what stands below `active`: jobs, and the claims on them */
export function runningIn(kvs: readonly KeyValue[], active: string): readonly RunningJob[] {
  const claims = new Map<string, KeyValue>();
  const jobs: KeyValue[] = [];
  for (const kv of kvs) {
    const [id = '', claim] = toText(kv.key).slice(active.length).split('/');
    if (claim === undefined) jobs.push(kv);
    else claims.set(id, kv);
  }
  return jobs.map((kv) => {
    const claim = claims.get(toText(kv.key).slice(active.length));
    const { holder, since } = (decode(kv) ?? {}) as { holder?: unknown; since?: unknown };
    return {
      id: idIn(toText(kv.key)),
      attempt: attemptOf(recordIn(kv)),
      holder: isHolder(holder) ? holder : undefined,
      since: isTime(since) ? isoTime(since) : undefined,
      progress: claim && readContent(claim)?.progress,
      isOrphan: claim === undefined,
    };
  });
}
