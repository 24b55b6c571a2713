import { isConclaveError } from '../../base/errors.js';
import { contentOf } from '../../core/wait-queue/ticket-value.js';
import { get, prefix } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import { versionId } from '../../store/read/version-cache.js';
import type { Store } from '../../store/store.js';
import { maxAttemptsOf } from '../model/job-settings.js';
import type { QueueLayout } from '../model/keys.js';
import { locate } from '../model/locate.js';
import { isUnfinished, type JobLocation } from '../model/location.js';
import type { JobBody, Step } from '../model/records.js';
import { jobVersion, nextRunVersion } from '../model/version.js';
import { letterAt } from './dead-letter.js';
import { HeldJobs } from './held-jobs.js';
import { infoOf, type JobInfo, nextRunInfo } from './job-info.js';
import { type JobLink, readJobLinks } from './job-links.js';
import { layoutOf, type QueueId } from './queue-id.js';
import { RecordLookup, type RecordSearch } from './record-lookup.js';
import { outcomeOf, type StoredJob } from './stored-job.js';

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
    const keys = [
      layout.job(id),
      layout.placeOf(id),
      layout.activeOf(id),
      layout.cancelOf(id),
      layout.heldOf(id),
      layout.deadOf(id),
      layout.result(id),
      layout.cancelledOf(id),
      layout.keptOf(id),
    ];
    // The claim is read in full, so that a progress report does not transfer the job's value again.
    const reads = [get(prefix(layout.claimsOf(id))), ...keys.map((key) => get(key, { keysOnly: true }))];
    this.#records ??= new RecordLookup(this.#store, layout, id);
    const poll = this.#records.poll();
    const { results } = await readTogether(this.#store, [...reads, ...poll.reads]);
    const [claims, ...others] = results.slice(0, reads.length);
    const claim = claims?.kvs[0];
    const version = [claim?.createRevision, ...others.flatMap(({ kvs }) => kvs.map(versionId))].join();
    if (version !== this.#known?.version) {
      const context = { layout, client: { store: this.#store, closing: this.#closing } };
      const located = await locate(context, id).catch((error: unknown) => {
        if (!isConclaveError(error, 'CONFLICT')) throw error;
      });
      this.#known = { version, stored: located ? storedOf(located.location) : 'unreadable' };
    }
    const { stored } = this.#known;
    if (stored === 'unreadable' || (stored && 'failures' in stored.job)) this.#records.reset();
    else poll.apply(results.slice(reads.length));
    return { stored, progress: claim && contentOf(claim)?.progress };
  }
}

function storedOf(location: JobLocation): Stored | undefined {
  const { id, nextRun } = location;
  const version = jobVersion(location);
  if (isUnfinished(location)) return { job: { ...infoOf(location), version }, steps: stepsOf(location.body) };
  if (nextRun) return { job: { ...nextRunInfo(id, nextRun), version: nextRunVersion(nextRun) }, steps: [] };
  if (location.state === 'absent') return undefined;
  if (location.state !== 'dead') return { job: outcomeOf(location), steps: [] };
  const job = { state: 'dead', ...letterAt(location), version } as const;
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
