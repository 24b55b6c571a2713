import type { IfFailed, Dependency } from '../model/records.js';
import { prepareJob, type PreparedJob } from '../model/prepare-job.js';
import type { CheckedQueueOptions, EnqueueOptions } from '../model/options.js';
import { type JobId, toJobId } from '../model/job-id.js';
import type { QueueContext } from '../model/context.js';

/** The options of a job that has dependencies or dependents. See `Queue.enqueueFlow`. */
export interface FlowOptions<Id extends JobId = string> extends EnqueueOptions<Id> {
  readonly id: Id;
  /** The ids of the jobs in this flow that must complete before this job starts. @default none */
  readonly after?: readonly Id[] | undefined;
  /**
   * What happens to the jobs that depend on this job if it fails permanently:
   *
   * - `hold`: they keep waiting while it is in the dead-letter queue, so retrying it with `deadLetters.retry`
   *   resumes the whole flow. If it is dropped or canceled, they are dead-lettered.
   * - `fail`: they are dead-lettered immediately.
   * - `run`: they run anyway, even if it is canceled.
   *
   * @default 'hold'
   */
  readonly dependentsIfFailed?: IfFailed | undefined;
}

type FlowJob<Id extends JobId = string> = FlowOptions<Id> & { readonly value: unknown };

const policies: readonly IfFailed[] = ['hold', 'fail', 'run'];

/** Leaves room in a request for the largest value. */
const maxAfterBytes = 400_000;

/**
 * Validates the jobs of a flow and fills in the queue's defaults. Performs no I/O.
 *
 * @returns the jobs, with each one after its dependencies
 * @throws TypeError, RangeError, InvalidValueError
 */
export async function prepareFlow(
  context: QueueContext,
  options: CheckedQueueOptions,
  jobs: readonly FlowJob<JobId>[],
): Promise<readonly PreparedJob[]> {
  const what = `${context.layout.title}: enqueueFlow`;
  if (!Array.isArray(jobs))
    throw new TypeError(`${what}: expected an array of { id, value, after, ...options }`);
  if (options.keepMs === 0)
    throw new RangeError(
      `${what}: the queue's keepMs is 0, but the outcome of a job must be retained until its dependents start. Set keepMs to at least 1000.`,
    );
  const byId = checkIds(
    (jobs as readonly FlowJob<JobId>[]).map((job) => withStringIds(job, what)),
    what,
  );
  const dependedOn = new Set([...byId.values()].flatMap(({ after = [] }) => after));
  const prepare = async (flowJob: FlowJob): Promise<PreparedJob> => {
    const { value, after = [], ...rest } = flowJob;
    delete rest.dependentsIfFailed;
    const dependencies = after.map((id): Dependency => {
      const { dependentsIfFailed: ifFailed = 'hold' } = byId.get(id) ?? {};
      return ifFailed === 'hold' ? { id } : { id, ifFailed };
    });
    const bytes = Buffer.byteLength(JSON.stringify(dependencies));
    if (bytes > maxAfterBytes)
      throw new RangeError(
        `${what}: job ${JSON.stringify(rest.id)} has too many dependencies: their ids total ${bytes} bytes (maximum ` +
          `${maxAfterBytes}). Split them among intermediate jobs.`,
      );
    const job = await prepareJob(context, options, value, rest);
    const body = dependedOn.has(job.id) ? { ...job.body, hasDependents: true as const } : job.body;
    return { ...job, body, ...(after.length > 0 && { bytes: job.bytes + bytes, after: dependencies }) };
  };
  return Promise.all(inOrder(byId, what).map(prepare));
}

type FlowJobs = ReadonlyMap<string, FlowJob>;

function withStringIds({ id, after = [], ...job }: FlowJob<JobId>, what: string): FlowJob {
  if (!Array.isArray(after)) throw new TypeError(`${what}: job "${id}": after must be an array of ids`);
  return { ...job, id: toJobId(id, what), after: after.map((other: JobId) => toJobId(other, what)) };
}

function checkIds(jobs: readonly FlowJob[], what: string): FlowJobs {
  const byId = new Map<string, FlowJob>();
  for (const job of jobs) {
    const { id, dependentsIfFailed = 'hold' } = job;
    if (typeof id !== 'string') throw new TypeError(`${what}: every job must have an id`);
    if (byId.has(id)) throw new TypeError(`${what}: two jobs have the id ${JSON.stringify(id)}`);
    if (job.replace) throw new TypeError(`${what}: replace is not supported in a flow. Use reuseId instead.`);
    if (!policies.includes(dependentsIfFailed))
      throw new TypeError(
        `${what}: dependentsIfFailed must be one of ${policies.join(', ')}; got ${JSON.stringify(dependentsIfFailed)}`,
      );
    byId.set(id, job);
  }
  for (const { id, after = [] } of jobs) {
    const name = `${what}: job ${JSON.stringify(id)}`;
    if (new Set(after).size < after.length) throw new TypeError(`${name} lists the same job twice in after`);
    for (const other of after)
      if (!byId.has(other))
        throw new TypeError(`${name} depends on ${JSON.stringify(other)}, which is not in this flow`);
  }
  return byId;
}

/** Sorts the jobs topologically, and otherwise keeps their order. @throws TypeError for a cycle */
function inOrder(jobs: FlowJobs, what: string): readonly FlowJob[] {
  const dependents = new Map<string, string[]>([...jobs.keys()].map((id) => [id, []]));
  /** For each job, the number of dependencies that are not in `order` yet. */
  const missing = new Map<string, number>();
  for (const { id, after = [] } of jobs.values()) {
    missing.set(id, after.length);
    for (const other of after) dependents.get(other)?.push(id);
  }
  const order = [...jobs.keys()].filter((id) => missing.get(id) === 0);
  for (const id of order)
    for (const dependent of dependents.get(id) ?? []) {
      const left = (missing.get(dependent) ?? 0) - 1;
      missing.set(dependent, left);
      if (left === 0) order.push(dependent);
    }
  if (order.length < jobs.size) {
    const cycle = cycleAmong(jobs, new Set(order));
    throw new TypeError(`${what}: the dependencies form a cycle: ${cycle.join(' after ')}`);
  }
  return order.flatMap((id) => jobs.get(id) ?? []);
}

/** @param ordered the jobs that do not depend on a cycle. Every other job has a dependency that does. */
function cycleAmong(jobs: FlowJobs, ordered: ReadonlySet<string>): readonly string[] {
  const path = new Set<string>();
  let next = [...jobs.keys()].find((id) => !ordered.has(id));
  while (next !== undefined && !path.has(next)) {
    path.add(next);
    next = jobs.get(next)?.after?.find((id) => !ordered.has(id));
  }
  const cycle = [...path].slice([...path].indexOf(next ?? ''));
  return [...cycle, next ?? ''].map((id) => JSON.stringify(id));
}
