import { contentOf } from '../../../core/wait-queue/ticket-value.js';
import { QueueLayout } from '../../../queue/model/keys.js';
import { locate } from '../../../queue/model/locate.js';
import { isUnfinished, type JobLocation } from '../../../queue/model/location.js';
import type { JobBody, Step } from '../../../queue/model/records.js';
import { letterAt } from '../../../queue/read/dead-letter.js';
import { maxAttemptsOf } from '../../../queue/model/job-settings.js';
import { infoOf, nextRunInfo } from '../../../queue/read/job-info.js';
import { get, prefix } from '../../../store/model/operations.js';
import { readTogether } from '../../../store/read/read-together.js';
import type { Store } from '../../../store/store.js';
import { HeldJobs } from '../queues/held-jobs.js';
import { versionId } from '../queues/version-cache.js';
import type { JobDetails, JobView, ResourceId } from '../views.js';
import { readJobLinks } from './job-links.js';
import {
  deadLetterView,
  jobView,
  maxValueLength,
  truncatedJson,
  outcomeView,
  unlessNewerVersion,
} from './job-views.js';
import type { PageReader } from './page-cache.js';
import { maxOnPage } from './rows.js';

export interface JobRequest {
  readonly queue: ResourceId;
  readonly id: string;
}

export interface JobPageData {
  readonly job?: JobDetails;
  /** Whether a newer version wrote the job. */
  readonly isUnreadable?: boolean;
}

/** The part of the details that changes only with the keys of the job. */
type Stored = Omit<JobDetails, 'dependencies' | 'dependents' | 'dependentCount'>;

/** Reads one job. A refresh transfers its value only if the job has changed its state. */
export class JobReader implements PageReader<JobRequest, JobPageData> {
  readonly #store: Store;
  readonly #closing: AbortSignal;
  #held: HeldJobs | undefined;
  #known: { readonly version: string; readonly job: Stored | 'unreadable' | undefined } | undefined;

  constructor(store: Store, closing: AbortSignal) {
    this.#store = store;
    this.#closing = closing;
  }

  /** @throws the same errors as `Store.txn` */
  async read({ queue, id }: JobRequest): Promise<JobPageData> {
    const layout = new QueueLayout(queue.namespace, queue.name);
    const job = await this.#readStored(layout, id);
    if (job === 'unreadable') return { isUnreadable: true };
    if (!job) return {};
    this.#held ??= new HeldJobs(this.#store, layout);
    const held = await this.#held.read();
    const dependencies = (job.after ?? []).slice(0, maxOnPage).map((each) => ({ queue, id: each }));
    const dependents = held.filter(({ after }) => after.some((each) => each.id === id));
    return {
      job: {
        ...job,
        dependencies: await readJobLinks(this.#store, dependencies),
        dependents: dependents.slice(0, maxOnPage).map((each) => ({ queue, id: each.id, state: 'waiting' })),
        dependentCount: dependents.length,
      },
    };
  }

  async #readStored(layout: QueueLayout, id: string): Promise<Stored | 'unreadable' | undefined> {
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
    const [claims, ...others] = (await readTogether(this.#store, reads)).results;
    const claim = claims?.kvs[0];
    const version = [claim?.createRevision, ...others.flatMap(({ kvs }) => kvs.map(versionId))].join();
    if (version !== this.#known?.version) {
      const context = { layout, client: { store: this.#store, closing: this.#closing } };
      const located = await locate(context, id).catch(unlessNewerVersion);
      this.#known = { version, job: located ? storedOf(located.location) : 'unreadable' };
    }
    const { job } = this.#known;
    if (job === 'unreadable') return job;
    const progress = claim && contentOf(claim)?.progress;
    return job?.state === 'running' && progress !== undefined
      ? { ...job, progress: truncatedJson(progress) }
      : job;
  }
}

function storedOf(location: JobLocation): Stored | undefined {
  if (isUnfinished(location)) return withSteps(jobView(infoOf(location), maxValueLength), location.body);
  if (location.state === 'absent')
    return location.nextRun && withSteps(jobView(nextRunInfo(location.id, location.nextRun), maxValueLength));
  if (location.state !== 'dead') return withSteps(outcomeView(location, maxValueLength));
  const letter = letterAt(location);
  const { body, record } = location.letter ?? {};
  const job: JobView = {
    ...deadLetterView(letter, maxValueLength),
    ...(body && record && { priority: body.priority, attempts: maxAttemptsOf(body, record) }),
    ...(record && { failures: record.failures, crashes: record.crashes }),
    ...(record?.after && { after: record.after.map(({ id }) => id) }),
  };
  return { ...withSteps(job, body), reason: letter.reason };
}

function withSteps(job: JobView, body?: JobBody): Stored {
  const steps = Object.entries<Step | null>(body?.steps ?? {});
  const shown = steps.slice(0, maxOnPage).map(([name, step]) => ({
    name,
    result: step?.unstorable === undefined ? truncatedJson(step?.result) : `(not stored: ${step.unstorable})`,
  }));
  return { ...job, steps: shown, stepCount: steps.length };
}
