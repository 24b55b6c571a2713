/*
 * How the keys of one revision show what happened to jobs:
 *
 *     started     a new run names the job, and its entry is valid
 *     requeued    its record is written
 *     finished    its body is deleted. Without a stored outcome, it has completed if a run named it until then.
 *
 * Nothing is derived from an earlier value of a list, so it does not matter when a reader starts, or how often a run is
 * rewritten. A transaction that deletes a body without a `ListChange` also deletes `arrivals`, and any other that leaves
 * its entry writes `stale`. A reader therefore rarely needs the bodies or the runs: an entry that is newer than both is
 * valid, and while `arrivals` exists, `moves` shows whether the deleted jobs were running.
 */
import { toText } from '../../base/bytes.js';
import { encodeName } from '../../base/keys.js';
import { get } from '../../store/model/operations.js';
import type { KeyValue, StoreEvent } from '../../store/model/results.js';
import type { LastState, QueueContext } from '../model/context.js';
import { fromHistory, readHistory } from '../model/history.js';
import type { ChangeDecoder, JobChanges } from '../model/job-changes.js';
import { idOf } from '../model/names.js';
import { freshRecord, recordIn } from '../model/records.js';
import { validJobs, validSince } from './bodies.js';
import { settlementMark } from './change.js';
import { type ListKeys, listKeysOf } from './keys.js';
import { readWithAssigned } from './locate.js';
import { OldKeys } from './migration/old-keys.js';
import { formatKey } from './stored-format.js';
import { namesOf, offsetOf, type Stretch } from './stretch.js';
import { listIn, type Run } from './values.js';

interface Past {
  readonly revision: bigint;
  readonly signal: AbortSignal;
}

/** See `StoredForm.changeDecoder`. */
export function changeDecoder(context: QueueContext, signal: AbortSignal): ChangeDecoder {
  const keys = listKeysOf(context.layout);
  const stepKey = formatKey(context.layout, 1);
  /** The latest values of the counters, as far as they are known. */
  const marks = new Map<string, KeyValue | undefined>();
  return async (revision, events) => {
    // A step of the conversion writes records and runs, but nothing happens to their jobs.
    if (events.some(({ kv }) => toText(kv.key) === stepKey)) return new Map();
    const { jobs, runs, counters } = classify(keys, events);
    const moves = counters.get(keys.moves)?.kv;
    // The watch has dropped a change, which may have written `stale`.
    if (moves && moves.version !== (marks.get(keys.moves)?.version ?? 0n) + 1n) marks.delete(keys.stale);
    for (const [key, { type, kv }] of counters) marks.set(key, type === 'put' ? kv : undefined);
    const finished = new Map(jobs.entries().filter(([, changes]) => lacksOutcome(changes)));
    if (runs.length + finished.size === 0) return jobs;
    const unknown = [keys.arrivals, keys.stale].filter((key) => !marks.has(key));
    if (unknown.length > 0) {
      // A later `stale` only adds doubt, and needs no history.
      const reads = unknown.map((key) => get(key, key === keys.stale ? {} : { revision }));
      const past = await readHistory(context, reads, signal);
      if (!past) return undefined;
      for (const [i, key] of unknown.entries()) marks.set(key, past[i]?.kvs[0]);
    }
    const since = validSince({ arrivals: marks.get(keys.arrivals), stale: marks.get(keys.stale) });

    for (const changes of finished.values()) changes.left = leftIn(moves);
    if (finished.size > 0 && since === Infinity) {
      const before = { revision: revision - 1n, signal };
      const all = await runningStretches(context, before);
      const named = all?.filter((stretch) => namesOf(stretch).some((name) => finished.has(idOf(name))));
      const running = named && (await validIds(context, named, before));
      if (!running) return undefined;
      for (const [id, changes] of finished) changes.left = running.has(id) ? 'running' : 'waiting';
    }

    const isDoubtful = ({ born }: Stretch): boolean => born < since;
    for (const { stretches, by } of runs) {
      const valid = await validIds(context, stretches.filter(isDoubtful), { revision, signal });
      if (!valid) return undefined;
      for (const stretch of stretches) {
        const record = { ...freshRecord, failures: stretch.attemptsMade ?? 0, ...by };
        for (const id of namesOf(stretch).map(idOf))
          if (!isDoubtful(stretch) || valid.has(id))
            jobs.set(id, { started: { id, record, modRevision: revision } });
      }
    }
    return jobs;
  };
}

/** See `StoredForm.lastState`. */
export function lastState(context: QueueContext, id: string, revision: bigint): LastState {
  const keys = listKeysOf(context.layout);
  return {
    reads: [
      ...[keys.moves, keys.arrivals].map((key) => get(key, { revision })),
      get(keys.layout.heldOf(id), { revision: revision - 1n, keysOnly: true }),
      // Until the conversion, workers of format 1 finish its jobs.
      get(new OldKeys(keys.layout).active + encodeName(id), { revision: revision - 1n, keysOnly: true }),
    ],
    async decide(body, [moves, arrivals, held, oldRun], signal) {
      if (oldRun) return 'running';
      if (held?.createRevision === body.createRevision) return 'waiting';
      if (arrivals) return leftIn(moves?.modRevision === revision ? moves : undefined);
      const name = toText(body.key).slice(keys.layout.jobs.length);
      const stretches = await runningStretches(context, { revision: revision - 1n, signal });
      const isNamed = stretches?.some((each) => offsetOf(each, name, Number(body.createRevision)) >= 0);
      return stretches && (isNamed ? 'running' : 'waiting');
    },
  };
}

/** Groups the events of a revision by job. It leaves `left` unset for a job that `lacksOutcome`. */
function classify(
  keys: ListKeys,
  events: readonly StoreEvent[],
): { jobs: Map<string, JobChanges>; runs: Run[]; counters: Map<string, StoreEvent> } {
  const jobs = new Map<string, JobChanges>();
  const runs: Run[] = [];
  const counters = new Map<string, StoreEvent>();
  const dueTimes = new Map<string, number>();
  const released = new Set<string>();
  for (const event of events) {
    const key = toText(event.kv.key);
    const kv = event.type === 'put' ? event.kv : undefined;
    const [area, name = ''] = key.slice(keys.layout.prefix.length).split('/', 2);
    const changes = (): JobChanges => jobs.getOrInsertComputed(idOf(name), () => ({}));
    if (area === 'job') changes().body = event;
    else if (area === 'dead' || area === 'result' || area === 'cancel') changes()[area] = event;
    else if (key === keys.moves || key === keys.arrivals || key === keys.stale) counters.set(key, event);
    else if (area === 'held' && !kv) released.add(idOf(name));
    else if (!kv) continue;
    else if (area === 'cancelled') changes().cancelled = event;
    else if (area === 'progress') changes().progress = kv;
    else if (area === 'record')
      Object.assign(changes(), {
        left: 'running',
        entered: { id: idOf(name), state: 'ready', record: recordIn(kv) },
      });
    else if (key.startsWith(keys.delayed) || key.startsWith(keys.grouped)) {
      const [stretch] = listIn(kv)?.stretches ?? [];
      if (stretch?.dueAt !== undefined) dueTimes.set(idOf(namesOf(stretch)[0] ?? ''), stretch.dueAt);
    } else if (kv.version === 1n && keys.isRun(key)) {
      const run = listIn<Run>(kv);
      if (run) runs.push(run);
    }
  }
  for (const [id, changes] of jobs) {
    const runAt = dueTimes.get(id);
    if (runAt !== undefined)
      changes.entered = { id, record: freshRecord, ...changes.entered, state: 'delayed', runAt };
    if (changes.cancelled || (released.has(id) && changes.body?.type === 'delete')) changes.left = 'waiting';
    if (changes.cancel?.type === 'delete') changes.left = 'running';
  }
  return { jobs, runs, counters };
}

function lacksOutcome({ body, result, dead, left }: JobChanges): boolean {
  return body?.type === 'delete' && (result ?? dead ?? left) === undefined;
}

/** @param moves undefined if the revision did not write it, so that another application deleted the bodies */
function leftIn(moves: KeyValue | undefined): JobChanges['left'] {
  return moves && (toText(moves.value).startsWith(settlementMark) ? 'running' : 'waiting');
}

/** Returns the stretches of all runs, except the jobs that their workers can no longer settle. */
async function runningStretches(context: QueueContext, past: Past): Promise<readonly Stretch[] | undefined> {
  const keys = listKeysOf(context.layout);
  const kvs = await fromHistory(context, past, () => readWithAssigned(context, [], past));
  const runs = kvs?.entries().filter(([key]) => keys.isRun(key));
  return runs?.flatMap(([, kv]) => listIn(kv)?.stretches.filter(({ lost }) => !lost) ?? []).toArray();
}

/** Returns the ids of the jobs whose entries were valid at a revision. */
async function validIds(
  context: QueueContext,
  stretches: readonly Stretch[],
  past: Past,
): Promise<ReadonlySet<string> | undefined> {
  const parts = stretches.map((stretch) => ({ stretch }));
  const jobs = await fromHistory(context, past, () => validJobs(context, parts, past));
  return jobs && new Set(jobs.map(({ name }) => idOf(name)));
}
