import { isConclaveError } from '../../base/errors.js';
import { contentOf } from '../../core/wait-queue/ticket-value.js';
import { kvsOf } from '../../store/model/results.js';
import { readInBatches, readTogether } from '../../store/read/read-together.js';
import { versionId } from '../../store/read/version-cache.js';
import type { Store } from '../../store/store.js';
import { maxAttemptsOf } from '../model/job-settings.js';
import type { QueueLayout } from '../model/keys.js';
import { isUnfinished, type JobLocation } from '../model/location.js';
import type { JobBody, Step } from '../model/records.js';
import { jobVersion } from '../model/version.js';
import { letterAt } from './dead-letter.js';
import { HeldJobs } from './held-jobs.js';
import type { JobInfo } from './job-info.js';
import { bodyKeyIn, type JobLink, linkReads, readJobLinks } from './job-links.js';
import { openReader } from './open-reader.js';
import { layoutOf, type QueueId } from './queue-id.js';
import { RecordLookup, type RecordSearch } from './record-lookup.js';
import { nextRunOf, outcomeOf, type StoredJob, unfinishedJobOf } from './stored-job.js';

/** The number of dependencies whose state is read. */
const maxDependencies = 100;

/** The part of the details that changes only with the keys of the job. */
interface Stored {
  readonly job: StoredJob;
  /** What a dead letter retains besides the fields of `DeadLetter`. */
  readonly beforeDeath?: Pick<JobInfo, 'priority' | 'attempts' | 'failures' | 'crashes'> & {
    readonly after?: readonly string[];
  };
  /** The completed steps, by name. */
  readonly steps: readonly (readonly [string, Step | null])[];
}

/** A job, with its steps and the jobs that it is linked to. */
export interface StoredDetails extends Stored {
  /** The latest progress report of a running job. */
  readonly progress: unknown;
  /** The first 100 jobs that it waits for. */
  readonly dependencies: readonly JobLink[];
  /** The ids of the jobs that wait for it, among the first 1,000 held jobs. */
  readonly dependents: readonly string[];
}

/** Reads one job repeatedly. A refresh transfers its value only if the job has changed its state. */
export class JobDetailsReader {
  readonly #store: Store;
  readonly #closing: AbortSignal;
  #held: HeldJobs | undefined;
  #records: RecordLookup | undefined;
  #known: { readonly version: string; readonly stored: Stored | 'unreadable' | undefined } | undefined;

  constructor(store: Store, closing: AbortSignal) {
    this.#store = store;
    this.#closing = closing;
  }

  /** The search for the record of a job that is finished or missing. Each `read` starts or updates it. */
  get search(): RecordSearch | undefined {
    return this.#records;
  }

  /**
   * @returns `unreadable` if a newer version wrote the job, and undefined if nothing is stored under its id
   * @throws the same errors as `Store.txn`
   */
  async read(queue: QueueId, id: string): Promise<StoredDetails | 'unreadable' | undefined> {
    const layout = layoutOf(queue);
    const { stored, progress } = await this.#readStored(layout, id);
    if (stored === undefined || stored === 'unreadable') return stored;
    this.#held ??= new HeldJobs(this.#store, layout);
    const held = await this.#held.read();
    const { after = [] } = stored.beforeDeath ?? { after: undefined, ...stored.job };
    return {
      ...stored,
      progress: stored.job.state === 'running' ? progress : undefined,
      dependencies: await readJobLinks(this.#store, layout, after.slice(0, maxDependencies)),
      dependents: held.filter((job) => job.after.some((each) => each.id === id)).map((job) => job.id),
    };
  }

  async #readStored(
    layout: QueueLayout,
    id: string,
  ): Promise<{ readonly stored: Stored | 'unreadable' | undefined; readonly progress: unknown }> {
    const reader = openReader(this.#store, layout);
    const reads = [...linkReads(layout, id), ...reader.keysOf(id)];
    this.#records ??= new RecordLookup(this.#store, layout, id);
    const poll = this.#records.poll();
    const { results } = await readTogether(this.#store, [...reads, ...poll.reads]);
    const own = results.slice(0, reads.length);
    const body = bodyKeyIn(layout, own);
    const [assignment] = await reader.assignmentsOf(body ? [body] : []);
    // A progress report is read apart, so that it does not transfer the job's value again.
    const [report] = kvsOf(
      await readInBatches(this.#store, assignment?.progress ? [assignment.progress] : []),
    );
    const version = [assignment?.version, ...kvsOf(own).map(versionId)].join();
    if (version !== this.#known?.version) {
      const located = await reader.locate(id, this.#closing).catch((error: unknown) => {
        if (!isConclaveError(error, 'CONFLICT')) throw error;
      });
      this.#known = { version, stored: located ? storedOf(located.location) : 'unreadable' };
    }
    const { stored } = this.#known;
    if (stored === 'unreadable' || (stored && 'failures' in stored.job)) this.#records.reset();
    else poll.apply(results.slice(reads.length));
    return { stored, progress: report && contentOf(report)?.progress };
  }
}

function storedOf(location: JobLocation): Stored | undefined {
  const { id, nextRun } = location;
  if (isUnfinished(location)) return { job: unfinishedJobOf(location), steps: stepsOf(location.body) };
  if (nextRun) return { job: nextRunOf(id, nextRun), steps: [] };
  if (location.state === 'absent') return undefined;
  if (location.state !== 'dead') return { job: outcomeOf(location), steps: [] };
  const job = { state: 'dead', ...letterAt(location), version: jobVersion(location) } as const;
  if (!location.letter) return { job, steps: [] };
  const { body, record } = location.letter;
  const beforeDeath = {
    priority: body.priority,
    attempts: maxAttemptsOf(body, record),
    failures: record.failures,
    crashes: record.crashes,
    ...(record.after && { after: record.after.map((each) => each.id) }),
  };
  return { job, beforeDeath, steps: stepsOf(body) };
}

function stepsOf(body: JobBody | undefined): Stored['steps'] {
  return Object.entries<Step | null>(body?.steps ?? {});
}
