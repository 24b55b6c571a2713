import { toText } from '../../../base/bytes.js';
import { isConclaveError } from '../../../base/errors.js';
import { isTime } from '../../../base/runtime.js';
import { isHolder } from '../../../core/session/holder.js';
import { contentOf } from '../../../core/wait-queue/ticket-value.js';
import { get, type GetOp } from '../../../store/model/operations.js';
import type { GetResult, KeyValue } from '../../../store/model/results.js';
import { readSliced } from '../../../store/read/read-sliced.js';
import { versionId } from '../../../store/read/version-cache.js';
import type { Store } from '../../../store/store.js';
import { validRate } from '../../limits/limits.js';
import { idOf } from '../../model/names.js';
import { freshRecord, type JobRecord, recordIn } from '../../model/records.js';
import { profileOf } from '../../model/worker-profile.js';
import { CountSlicer, type QueueReads } from '../../read/count-slicer.js';
import type { JobCount, JobSampler, Moment, Pending } from '../../read/reader.js';
import {
  type Claim,
  delayedActivity,
  type DelayedJob,
  maxClaims,
  maxRetries,
  maxTickets,
  minStepCheckAgeMs,
  type WorkerActivity,
  workersOf,
} from '../../read/sample/activity.js';
import { tryDecode } from '../../read/try-decode.js';
import type { ListKeys } from '../keys.js';
import type { Entry } from '../locate.js';
import { queueScope } from '../terms.js';
import { type Run, type WorkerEntry, workerIn } from '../values.js';
import { cutsAround, headProbes, knownNames, readyNames } from './body-cuts.js';
import { bodyCount, countReads, countsIn } from './counts.js';
import { frontOf } from './groups.js';
import { laneOf, listedIn, readLanes } from './in-order.js';
import { prepareStarts } from './rates.js';
import { entriesOf, jobsIn, type Part, Snapshot, snapshotReads } from './snapshot.js';

/** How often all priorities are searched for the oldest job, while the one that had it still has jobs. */
const searchEveryMs = 10_000;

/** Counts the jobs of a queue, and reads what its workers do. It never reads the value of a job. */
export class ListSampler implements JobSampler {
  readonly slicer: CountSlicer;
  readonly #store: Store;
  readonly #keys: ListKeys;
  /** The oldest job in `ready/`, the `Snapshot.moves` of that result, and when all priorities were last searched. */
  #oldest:
    | { readonly part: Part; readonly moves: bigint | undefined; readonly searchedAt: number }
    | undefined;
  #hasCounted = false;
  /** The chosen names that the latest search for that job has seen. */
  #listedNames: readonly string[] = [];
  /** The records of the first delayed jobs, by the version of their lists. */
  #records = new Map<string, JobRecord>();
  /** When each old claim last made progress, and the revision up to which that is known. */
  #progress = new Map<string, { readonly activeAt: number; readonly revision: bigint }>();

  constructor(store: Store, keys: ListKeys) {
    this.slicer = new CountSlicer(keys.layout, keys.delayed);
    this.#store = store;
    this.#keys = keys;
  }

  reads(): readonly GetOp[] {
    const keys = this.#keys;
    return [...countReads(keys, maxRetries), ...snapshotReads(keys), bodyCount(keys)];
  }

  /** Later counts use the names that the previous one has seen. */
  beforeLast(signal: AbortSignal): QueueReads['beforeLast'] {
    if (this.#hasCounted) return undefined;
    return async (results, revision) => {
      const { counted, snapshot } = this.#split(results, { revision, signal });
      if (snapshot.isSmall) return;
      const probed = await readSliced(this.#store, headProbes(snapshot), snapshot.at);
      this.#cutAt(knownNames(snapshot, counted), await readyNames(snapshot, probed));
    };
  }

  async prepare(results: readonly GetResult[], moment: Moment): Promise<JobCount> {
    const keys = this.#keys;
    const { counted, snapshot } = this.#split(results, moment);
    const [first] = counted;
    const assigned = await snapshot.withoutStale(snapshot.assigned);
    const runs = assigned.filter((part) => snapshot.isRun(part));
    const offers = assigned.filter((part) => !snapshot.isRun(part));
    const jobs = countsIn(counted, { bodies: results.at(-1)?.count ?? 0, running: jobsIn(runs) });
    const listed =
      jobs.ready > jobsIn(offers) ? await this.#findOldest(snapshot).catch(unlessNewer) : undefined;
    this.#hasCounted = true;
    this.#cutAt(knownNames(snapshot, counted), this.#listedNames);
    const [oldest] = (listed ? [listed, ...offers] : offers).sort(byArrival);
    const delayedJobs = (first?.kvs ?? [])
      .flatMap((kv) => tryDecode(() => listedIn(keys, kv)) ?? [])
      .flatMap(entriesOf);
    const delayed = this.#prepareDelayed(delayedJobs, moment);
    const held = runs.filter((part) => !part.stretch.lost && snapshot.workerOf(part));
    const claims = this.#prepareClaims(snapshot, held, moment);
    const workers = activeWorkers(snapshot);
    const rate = this.#prepareRate(workers, jobsIn(offers), moment);
    const finish = (responses: readonly GetResult[]): WorkerActivity => {
      const all = claims.finish(responses.slice(delayed.reads.length + rate.reads.length));
      return {
        runningCount: jobsIn(runs),
        claimCount: jobsIn(held),
        claims: all,
        workers: workersOf(workers.map(sessionOf), all),
        demand: workers.reduce((sum, { entry }) => sum + entry.capacity, 0),
        isRateExhausted: rate.finish(responses.slice(delayed.reads.length)),
        ...delayedActivity(delayed.finish(responses), first?.more ?? false),
      };
    };
    return {
      jobs,
      workers: snapshot.countIdleWorkers(),
      due: delayedJobs[0]?.stretch.dueAt,
      oldest: oldest && frontOf(keys, oldest.stretch, arrivalOf(oldest)),
      activity: { reads: [...delayed.reads, ...rate.reads, ...claims.reads], finish },
    };
  }

  #split(
    all: readonly GetResult[],
    { revision, signal }: Pick<Moment, 'revision' | 'signal'>,
  ): { readonly counted: readonly GetResult[]; readonly snapshot: Snapshot } {
    const keys = this.#keys;
    const results = [...all];
    const counted = results.splice(0, countReads(keys).length);
    return { counted, snapshot: new Snapshot({ store: this.#store, keys, signal }, { revision, results }) };
  }

  /** Keeps the cuts while no job has a chosen name, because deleted bodies cost as much. */
  #cutAt(known: readonly string[], listed: readonly string[]): void {
    const samples = [...known, ...listed.slice(0, 1)];
    if (samples.length > 0) this.slicer.names = [...listed, ...samples.flatMap(cutsAround)];
  }

  /** Only a scan shows which priorities are in use, so most counts search just the lane of the previous result. */
  async #findOldest(snapshot: Snapshot): Promise<Part | undefined> {
    const { keys, store, moves } = snapshot;
    const known = this.#oldest;
    if (moves !== undefined && moves === known?.moves) return known.part;
    const now = store.runtime.now();
    const isRecent = known && now - known.searchedAt < searchEveryMs;
    const start = isRecent ? laneOf(toText(known.part.kv.key)) : keys.ready;
    const slices = snapshot.laneSlices(keys.ready).filter((each) => toText(each.keys.key).startsWith(start));
    const { parts, samples } = await readLanes(snapshot, slices);
    this.#listedNames = samples.flatMap(({ stretch }) => stretch.name ?? []);
    const [part] = parts.toSorted(byArrival);
    this.#oldest = part && { part, moves, searchedAt: isRecent ? known.searchedAt : now };
    return part ?? (isRecent ? this.#findOldest(snapshot) : undefined);
  }

  #prepareDelayed(jobs: readonly Entry[], { revision, now }: Moment): Pending<readonly DelayedJob[]> {
    const known = this.#records;
    const unread = jobs.filter(
      ({ kv, stretch }) => stretch.attemptsMade !== undefined && !known.has(versionId(kv)),
    );
    return {
      reads: unread.map(({ name, stretch }) => get(this.#keys.record(name, stretch.born), { revision })),
      finish: (responses) => {
        this.#records = new Map();
        return jobs.map((job) => {
          const { dueAt: until = now, delayMs: ms = until - now } = job.stretch;
          const kv = responses[unread.indexOf(job)]?.kvs[0];
          const record = known.get(versionId(job.kv)) ?? (kv && tryDecode(() => recordIn(kv))) ?? freshRecord;
          this.#records.set(versionId(job.kv), record);
          return { id: idOf(job.name), routing: job.stretch, record: { ...record, delay: { until, ms } } };
        });
      },
    };
  }

  /** Checks whether the rate of any worker is exhausted. A queue without a rate costs no reads. */
  #prepareRate(
    workers: readonly ActiveWorker[],
    offered: number,
    { revision, now, overrides }: Moment,
  ): Pending<boolean> {
    const rates = workers.flatMap(({ entry }) => overrides?.rate ?? validRate(entry.limits?.rate) ?? []);
    if (rates.length === 0) return { reads: [], finish: () => false };
    const { reads, finish } = prepareStarts(this.#keys, [queueScope], now);
    return {
      reads: reads.map((read) => ({ ...read, revision })),
      finish: (responses) => {
        const countStarts = finish(responses.slice(0, reads.length));
        return rates.some((rate) => countStarts(queueScope, rate) + offered >= rate.max);
      },
    };
  }

  /** @param held the jobs of the live workers */
  #prepareClaims(
    snapshot: Snapshot,
    held: readonly Part[],
    { revision, now }: Moment,
  ): Pending<readonly Claim[]> {
    const keys = this.#keys;
    const known = this.#progress;
    const oldestFirst = held.toSorted((a, b) => Number(a.kv.createRevision - b.kv.createRevision));
    const jobs = oldestFirst.values().flatMap(entriesOf).take(maxClaims).toArray();
    const reportOf = ({ name, kv }: Entry): string => keys.progressOf(name, kv.createRevision);
    const old = jobs
      .slice(0, maxTickets)
      .filter((job) => now - (startOf(job)?.since ?? now) >= minStepCheckAgeMs);
    // A step rewrites the body.
    const reads = old.flatMap((job) => {
      const minModRevision = (known.get(reportOf(job))?.revision ?? job.kv.createRevision) + 1n;
      const newer = { revision, minModRevision };
      return [get(reportOf(job), newer), get(keys.body(job.name), { ...newer, keysOnly: true })];
    });
    const finish = (responses: readonly GetResult[]): readonly Claim[] => {
      this.#progress = new Map();
      for (const [i, key] of old.map(reportOf).entries()) {
        const [report, step] = responses.slice(2 * i, 2 * i + 2).map(({ kvs }) => kvs[0]);
        const before = known.get(key)?.activeAt;
        const reportedAt = (report && contentOf(report)?.since) ?? before ?? 0;
        // A write that the dashboard saw happen is recent, even if the worker's clock is behind.
        const isRecent = step !== undefined || (report !== undefined && before !== undefined);
        this.#progress.set(key, { activeAt: isRecent ? now : reportedAt, revision });
      }
      return jobs.map((job, i) => {
        const start = i < maxTickets ? startOf(job) : undefined;
        const activeAt = Math.max(start?.since ?? 0, this.#progress.get(reportOf(job))?.activeAt ?? 0);
        const lease = snapshot.workerOf(job)?.lease ?? 0n;
        const claim = { id: idOf(job.name), lease, revision: job.kv.createRevision };
        return start ? { ...claim, details: { ...start, activeAt } } : claim;
      });
    };
    return { reads, finish };
  }
}

function startOf({ content }: Part): Omit<NonNullable<Claim['details']>, 'activeAt'> | undefined {
  const { holder, since } = (content as Partial<Run>).by ?? {};
  return isHolder(holder) && isTime(since) ? { holder, since } : undefined;
}

interface ActiveWorker {
  readonly kv: KeyValue;
  readonly entry: WorkerEntry;
}

/** Omits the workers without calls or jobs, which keep their keys for a while. The latest to write comes last. */
function activeWorkers({ workers }: Snapshot): readonly ActiveWorker[] {
  const kvs = [...workers.values()].sort((a, b) => Number(a.modRevision - b.modRevision));
  return kvs.flatMap((kv) => {
    const entry = tryDecode(() => workerIn(kv));
    return entry && entry.capacity > 0 ? { kv, entry } : [];
  });
}

function sessionOf({
  kv,
  entry: { holder, profile },
}: ActiveWorker): Parameters<typeof workersOf>[0][number] {
  return {
    lease: kv.lease,
    revision: kv.modRevision,
    profile: profileOf(profile),
    holder: isHolder(holder) ? holder : undefined,
  };
}

function unlessNewer(error: unknown): undefined {
  if (!isConclaveError(error, 'CONFLICT')) throw error;
  return undefined;
}

/** Returns the revision at which a job became ready, which a job with a group does when it is offered. */
function arrivalOf({ kv, stretch }: Part): number {
  return stretch.group === undefined ? stretch.order : Number(kv.createRevision);
}

function byArrival(a: Part, b: Part): number {
  return arrivalOf(a) - arrivalOf(b);
}
