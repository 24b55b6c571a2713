import { toText } from '../../../base/bytes.js';
import { get, prefix } from '../../../store/model/operations.js';
import type { GetResult } from '../../../store/model/results.js';
import type { Store } from '../../../store/store.js';
import { overridesIn } from '../../limits/limits.js';
import { versionedPauseIn } from '../../limits/pause.js';
import { QueueLayout } from '../../model/keys.js';
import type { CountSlicer, QueueReads } from '../count-slicer.js';
import { openReader } from '../open-reader.js';
import type { JobSampler, OtherFormat, Pending, QueueReader } from '../reader.js';
import { AheadSchedules } from './ahead-schedules.js';
import { BacklogAges } from './backlog-ages.js';
import { BlockedSchedules } from './blocked-schedules.js';
import { DeadLetterIndex } from './dead-letter-index.js';
import { FinishCounter, type Finishes } from './finishes.js';
import { readGroupDeadlocks } from './group-deadlocks.js';
import { JobGroupIndex } from './job-groups.js';
import { startableOf } from './limits.js';
import { PausedGroups } from './paused-groups.js';
import { PostponedJobs } from './postponed-jobs.js';
import { type Completions, type Interval, maxIntervalMs, type QueueSample } from './queue-sample.js';
import { Rates } from './rates.js';
import { stored } from './stored.js';
import { WorkerStatistics } from './worker-statistics.js';

/** The period that `Completions.recent` covers. */
const recentMs = 300_000;

/** Observes one queue. etcd counts its jobs, and sends the value of only the oldest one, once. */
export class ObservedQueue {
  readonly layout: QueueLayout;
  readonly reader: QueueReader;
  readonly slicer: CountSlicer;
  /** Undefined before the first count. */
  state: QueueSample | undefined;
  /** While this is set, `state` is outdated. */
  otherFormat: OtherFormat | undefined;
  readonly #store: Store;
  readonly #namespace: string;
  readonly #ages = new BacklogAges();
  readonly #statistics = new WorkerStatistics();
  readonly #sampler: JobSampler;
  readonly #deadLetters: DeadLetterIndex;
  readonly #groups: JobGroupIndex;
  readonly #pausedGroups: PausedGroups;
  readonly #postponed: PostponedJobs;
  readonly #schedules: BlockedSchedules;
  readonly #ahead: AheadSchedules;
  #deadlocks: QueueSample['groupDeadlocks'] = [];
  #unattendedSince: number | undefined;
  /** Undefined while the queue's finishing jobs are not watched. */
  #watched: { readonly counter: FinishCounter; readonly rates: Rates } | undefined;
  #deadChanges = 0;
  /** The latest count found another format, so the next one reads only the format. */
  #isSkipped = false;

  /** @throws RangeError for an invalid name */
  constructor(store: Store, namespace: string, name: string) {
    this.layout = new QueueLayout(namespace, name);
    this.reader = openReader(store, this.layout);
    this.#sampler = this.reader.openSampler();
    this.slicer = this.#sampler.slicer;
    this.#store = store;
    this.#namespace = namespace;
    this.#deadLetters = new DeadLetterIndex(store, this.layout);
    this.#groups = new JobGroupIndex(store, this.layout);
    this.#pausedGroups = new PausedGroups(store, this.layout);
    this.#postponed = new PostponedJobs(store, this.layout);
    this.#schedules = new BlockedSchedules(store, this.layout);
    this.#ahead = new AheadSchedules(store, this.layout);
  }

  /** Starts the measurement of rates over. @returns the counter to which a watch must pass the deletions */
  startRates(): FinishCounter {
    this.#watched = { counter: new FinishCounter(this.#store, this.layout), rates: new Rates() };
    return this.#watched.counter;
  }

  stopRates(): void {
    this.#watched = undefined;
  }

  close(): void {
    this.#pausedGroups.close();
  }

  /** Returns the reads of the first phase of a count. */
  reads(signal: AbortSignal): QueueReads {
    const { layout, slicer } = this;
    const format = this.reader.formatCheck.reads;
    if (this.#isSkipped) return { slicer, reads: format };
    const counts = [layout.maintenance, layout.schedules].map((each) =>
      get(prefix(each), { countOnly: true }),
    );
    const own = [...format, ...counts, get(layout.controls)];
    const beforeLast = this.#sampler.beforeLast?.(signal);
    return {
      slicer,
      reads: [...own, ...this.#sampler.reads()],
      beforeLast: beforeLast && ((results, revision) => beforeLast(results.slice(own.length), revision)),
    };
  }

  /** Returns the second phase of a count. @param results the responses to `reads`, at `revision` */
  async prepare(
    results: readonly GetResult[],
    revision: bigint,
    signal: AbortSignal,
  ): Promise<Pending<void>> {
    const { layout } = this;
    const now = this.#store.runtime.wallNow();
    const { formatCheck } = this.reader;
    const [maintainers, schedules, controls, ...rest] = results.slice(formatCheck.reads.length);
    const format = formatCheck.finish(results.slice(0, formatCheck.reads.length));
    this.#isSkipped = format !== undefined;
    if (format) this.otherFormat = format;
    // Without `controls`, only the format was read.
    if (format || !controls) return { reads: [], finish: () => {} };
    const [paused, limits] = [layout.paused, layout.limits].map((key) =>
      controls.kvs.find((kv) => toText(kv.key) === key),
    );
    const overrides = limits && overridesIn(limits);
    const { activity, ...counts } = await this.#sampler.prepare(rest, { revision, now, overrides, signal });
    const age = this.#ages.prepare(counts.oldest, revision, now);
    const { counter, rates } = this.#watched ?? {};
    const pending = await counter?.prepare(
      this.slicer.slicesOf(prefix(layout.dead), { kvs: [], revision, now }),
      signal,
    );
    const ownReads = [...age.reads, ...activity.reads];
    const finish = (responses: readonly GetResult[]): void => {
      const finishes = pending?.finish(responses.slice(ownReads.length));
      this.#deadChanges += finishes?.deadChanges ?? 0;
      const oldest = age.finish(responses.slice(0, age.reads.length));
      const current = activity.finish(responses.slice(age.reads.length, ownReads.length));
      const { ready, grouped, delayed, held, dead } = counts.jobs;
      const unfinished = ready + grouped + delayed + held + current.runningCount;
      const mayStart =
        ready > 0 ||
        (grouped > 0 &&
          this.state !== undefined &&
          startableOf({ ...this.state, jobs: { ...this.state.jobs, ready } }) > 0);
      const isUnattended = mayStart && current.workers.length === 0 && !paused;
      this.#unattendedSince = isUnattended ? (this.#unattendedSince ?? now) : undefined;
      const reported = this.#statistics.observe(current.workers, now);
      const interval = intervalAfter(this.state, { now, dead, reported, finishes });
      this.otherFormat = undefined;
      this.state = {
        namespace: this.#namespace,
        kind: 'queue',
        name: layout.name,
        paused: paused && versionedPauseIn(paused),
        interval,
        countedAt: now,
        jobs: { ready, grouped, delayed, held, running: current.runningCount, dead },
        idleWorkers: counts.workers,
        maintainers: maintainers?.count ?? 0,
        schedules: schedules?.count ?? 0,
        oldestSince: oldest?.since,
        oldestEnqueuedAt: oldest?.enqueuedAt,
        due: counts.due,
        perMinute: finishes && rates?.sample(this.#store.runtime.now(), unfinished, finishes),
        unattendedMs: now - (this.#unattendedSince ?? now),
        activity: current,
        durations: this.#statistics.durations,
        hasRecovered: Boolean(interval?.completed || (this.state?.hasRecovered && !interval?.failed)),
        overrides,
        defaults: this.#statistics.defaults,
        completions: completionsAfter(this.state, interval),
        ...this.#indexed(),
        [stored]: { finished: counter?.recent ?? [] },
      };
    };
    return { reads: [...ownReads, ...(pending?.reads ?? [])], finish };
  }

  /** Reads the details of dead, grouped, postponed and scheduled jobs. @throws the same errors as `Store.txn` */
  async index(signal: AbortSignal): Promise<void> {
    if (!this.state) return;
    const { jobs, schedules, activity, overrides } = this.state;
    await this.#deadLetters.refresh({ ...jobs, changes: this.#deadChanges }, signal);
    // Without overrides, no group has a pause, but a watch that was lost may have left some to remove.
    if (overrides || this.#pausedGroups.current.length > 0) await this.#pausedGroups.refresh(signal);
    await this.#groups.refresh(jobs.grouped, this.#pausedGroups.current, signal);
    await this.#postponed.refresh(this.state, signal);
    await this.#schedules.refresh(this.state, signal);
    await this.#ahead.refresh(schedules, signal);
    this.#deadlocks = await readGroupDeadlocks(this.#store, this.layout, { claims: activity.claims, signal });
    this.state = { ...this.state, ...this.#indexed() };
  }

  #indexed(): Pick<
    QueueSample,
    | 'deadLetters'
    | 'groups'
    | 'pausedGroups'
    | 'postponedSince'
    | 'blockedSchedules'
    | 'aheadSchedules'
    | 'groupDeadlocks'
  > {
    return {
      deadLetters: this.#deadLetters.current,
      groups: this.#groups.current,
      pausedGroups: this.#pausedGroups.current,
      postponedSince: this.#postponed.since,
      blockedSchedules: this.#schedules.current,
      aheadSchedules: this.#ahead.current,
      groupDeadlocks: this.#deadlocks,
    };
  }
}

/** What a count has found. */
interface Count {
  readonly now: number;
  readonly dead: number;
  /** The failed attempts that the workers reported. */
  readonly reported: number;
  /** Undefined if the queue is not watched. */
  readonly finishes: Finishes | undefined;
}

function intervalAfter(
  previous: QueueSample | undefined,
  { now, dead, reported, finishes }: Count,
): Interval | undefined {
  if (!previous || now <= previous.countedAt || now - previous.countedAt > maxIntervalMs) return undefined;
  const died = finishes?.died ?? dead - previous.jobs.dead;
  return {
    from: previous.countedAt,
    to: now,
    completed: finishes?.completed,
    failed: Math.max(reported, died),
  };
}

function completionsAfter(previous: QueueSample | undefined, interval: Interval | undefined): Completions {
  const before = previous?.completions ?? { recent: 0, noneForMs: 0 };
  if (interval?.completed === undefined) return before;
  const ms = interval.to - interval.from;
  const noneForMs = interval.completed > 0 ? 0 : before.noneForMs + ms;
  const recent = before.recent * Math.exp(-ms / recentMs) + interval.completed;
  return { recent: noneForMs < recentMs ? recent : 0, noneForMs };
}
