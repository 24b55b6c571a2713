import { CallOrder } from '../../../base/call-order.js';
import { encodeName } from '../../../base/keys.js';
import { isoTime } from '../../../base/runtime.js';
import type { Conclave } from '../../../client/conclave.js';
import {
  backlogOf,
  type JobGroup,
  jobsPerPage,
  type QueueSample,
  readJobGroup,
  whyUnread,
  type Worker,
} from '../../../queue/read/index.js';
import { idOf, isSameResource, resourceOf } from '../resource-id.js';
import type { Snapshot } from '../snapshot.js';
import type {
  JobGroupDetails,
  JobScope,
  JobTab,
  ListRequest,
  Page,
  Problem,
  ProblemCause,
  QueueRequest,
  QueueView,
  RecentJobView,
  ResourceId,
  View,
  WorkerView,
} from '../views.js';
import { idSearchReader, type IdSearchRequest, type IdSearchResult, type InTurn } from './id-search.js';
import { type JobPageData, jobReader, type JobRequest } from './job-details.js';
import { type JobListData, JobListReader, type JobListRequest } from './job-list.js';
import {
  notStarted,
  searchReader,
  searchScope,
  type SearchRequest,
  type SearchResult,
} from './job-search.js';
import { unlessNewerVersion, visibleLength } from './job-views.js';
import { PageCache } from './page-cache.js';
import { waitView } from './processes.js';
import { readRecentJobs } from './recent-jobs.js';
import { emptyQueueView, jobGroupView, maxOnPage, pausedGroupViews, queueView, withProblem } from './rows.js';

const maxErrorGroups = 20;
/** The number of queues in which a job id is looked up. */
const maxSearchedQueues = 500;

/** The state whose jobs show each cause best. */
const statesByCause: Partial<Record<ProblemCause, readonly JobTab[]>> = {
  'hung-handlers': ['running'],
  'blocked-by-lock': ['running'],
  'blocked-by-barrier': ['running'],
  'dead-dependency': ['dead'],
  'dead-letters': ['dead'],
  failing: ['delayed', 'dead'],
  'some-failing': ['delayed', 'dead'],
  postponing: ['delayed'],
  'schedule-blocked': ['delayed', 'running'],
  'group-concurrency': ['grouped'],
  'group-rate': ['grouped'],
  'group-paused': ['grouped'],
  'group-deadlock': ['running'],
};
const usualStates = ['ready', 'running', 'grouped', 'delayed', 'held', 'dead'] as const;

interface JobGroupRequest {
  readonly queue: ResourceId;
  readonly group: string;
}

type CountedGroup = JobGroup & Pick<QueueView, 'jobs'>;

/**
 * Builds the views that read jobs from etcd. Only queues in the snapshot are read, so no request reaches
 * beyond the namespaces that are shown.
 */
export class QueuePages {
  readonly #lists: PageCache<JobListRequest, JobListData>;
  readonly #jobs: PageCache<JobRequest, JobPageData>;
  readonly #groups: PageCache<JobGroupRequest, CountedGroup | undefined>;
  readonly #searches: PageCache<IdSearchRequest, IdSearchResult>;
  readonly #scans: PageCache<SearchRequest, SearchResult>;
  readonly #recent: PageCache<QueueRequest, Page<RecentJobView>>;

  constructor(conclave: Conclave, closing: AbortSignal) {
    const { store } = conclave;
    // The scans take turns, so that more viewers do not put more load on etcd.
    const turns = new CallOrder();
    const inTurn: InTurn = (step) => turns.run('scan', closing, () => step(closing));
    this.#lists = new PageCache(store.runtime, () => new JobListReader(conclave));
    this.#jobs = new PageCache(store.runtime, () => jobReader(store, closing, inTurn));
    this.#groups = new PageCache(store.runtime, () => ({ read: (input) => countJobGroup(conclave, input) }));
    this.#searches = new PageCache(store.runtime, () => idSearchReader(store, inTurn));
    this.#recent = new PageCache(store.runtime, () => ({ read: (input) => readRecentJobs(conclave, input) }));
    this.#scans = new PageCache(store.runtime, () => searchReader(store, inTurn));
  }

  /** @throws AuthError; RangeError for an `after` of another list */
  async queue(snapshot: Snapshot, request: QueueRequest): Promise<View & { readonly view: 'queue' }> {
    if (request.recent !== undefined) return this.#withRecentJobs(snapshot, request);
    const { thing, after, order, group, type, search } = request;
    const isSearch = (type ?? search) !== undefined;
    const errorGroup = isSearch ? undefined : request.errorGroup;
    // The state of a cursor or a search must not change between updates, so `auto` means the default.
    const wanted =
      (request.state === 'auto' && (isSearch || after !== undefined) ? undefined : request.state) ?? 'ready';
    const queue = snapshot.queues.find((each) => isSameResource(each, thing));
    const diagnosed = snapshot
      .problemsOf(thing)
      .filter((problem) => group === undefined || (problem.group ?? group) === group);
    const jobGroup = queue && (await this.#jobGroup(snapshot, queue, group));
    const found = queue && isSearch ? await this.#scan(snapshot, request) : undefined;
    const readList = async (state: JobScope): Promise<JobListData | undefined> => {
      const id = JSON.stringify([
        idOf(thing),
        state,
        after,
        group,
        ...(state === 'dead' ? [order, errorGroup] : []),
        ...(found ? [type, search, found.keys, found.next] : []),
      ]);
      return queue && read(this.#lists, snapshot, { id, input: { ...request, queue, state, found } });
    };
    let state =
      wanted === 'auto'
        ? ((queue && relevantState({ ...queue, jobs: (jobGroup ?? queue).jobs }, diagnosed)) ?? 'completed')
        : wanted;
    const list = await readList(state);
    if (wanted === 'auto' && state === 'completed' && !list?.completedCount) state = 'ready';
    const { schedules = [], jobs = { rows: [] }, completedCount = 0 } = list ?? {};
    const problems =
      list && !(list.jobs && list.schedules)
        ? [...diagnosed, newerVersion(thing, list.jobs ? 'the schedules' : 'the jobs')]
        : diagnosed;
    const view = queue ? queueView(queue) : emptyQueueView(thing);
    const { groups = [], summaries = [] } = queue?.deadLetters ?? {};
    const dead =
      errorGroup === undefined ? view.jobs.dead : (groups.find(({ id }) => id === errorGroup)?.count ?? 0);
    const counts: Partial<Record<JobTab, number>> =
      group === undefined ? { ...view.jobs, dead, completed: completedCount } : { ...jobGroup?.jobs };
    const total = usualStates.reduce((sum, each) => sum + (counts[each] ?? 0), 0);
    return {
      view: 'queue',
      summary: snapshot.summary,
      problems,
      schedules,
      state,
      completedCount,
      queue: { ...view, ...(problems[0] && { problem: problems[0] }) },
      workers: (queue?.activity.workers ?? []).slice(0, maxOnPage).map(workerView),
      ...(queue && { jobGroups: queue.groups.longest.map((each) => jobGroupView(queue, each)) }),
      ...(queue && { pausedGroups: pausedGroupViews(queue) }),
      ...(jobGroup && { jobGroup }),
      jobs: { ...jobs, count: { ...counts, all: total, recent: 0 }[state] ?? jobs.rows.length },
      ...(found && { search: found.progress }),
      ...((queue ? !list?.jobs : mayBeMissing(snapshot, thing)) && { isUnread: true }),
      ...(hasOtherFormat(snapshot, thing) && { hasOtherFormat: true }),
      ...(list?.order && { order: list.order }),
      errorGroups: groups.slice(0, maxErrorGroups),
      groupedCount: summaries.length,
    };
  }

  async #withRecentJobs(snapshot: Snapshot, input: QueueRequest): ReturnType<QueuePages['queue']> {
    const { thing } = input;
    const id = JSON.stringify([idOf(thing), input.recent, input.after]);
    const isKnown = snapshot.queues.some((each) => isSameResource(each, thing));
    const none = mayBeMissing(snapshot, thing) ? undefined : { rows: [], count: 0 };
    const [view, recent] = await Promise.all([
      this.queue(snapshot, { view: 'queue', thing, state: 'all' }), // without a search, this lists no jobs
      isKnown ? read(this.#recent, snapshot, { id, input }).catch(unlessNewerVersion) : none,
    ]);
    return { ...view, ...(recent && { recent }) };
  }

  async #scan(snapshot: Snapshot, request: QueueRequest): Promise<SearchResult> {
    const { thing, state = 'auto', after, group, type, search, isStopped } = request;
    const scope = searchScope(state === 'auto' || state === 'completed' ? 'ready' : state);
    const filter = { group, type, search, maxLength: visibleLength };
    const input = { ...resourceOf(thing), ...filter, ...scope, after, limit: jobsPerPage };
    const id = JSON.stringify(input);
    const result = isStopped ? this.#scans.keep(id) : await read(this.#scans, snapshot, { id, input });
    return result ?? notStarted;
  }

  async #jobGroup(
    snapshot: Snapshot,
    queue: QueueSample,
    group: string | undefined,
  ): Promise<JobGroupDetails | undefined> {
    if (group === undefined) return undefined;
    const input = { queue: resourceOf(queue), group };
    const found = await read(this.#groups, snapshot, { id: JSON.stringify(input), input });
    return found && { ...jobGroupView(queue, found), jobs: found.jobs };
  }

  /** @throws AuthError */
  async job(snapshot: Snapshot, resource: ResourceId, id: string): Promise<View> {
    const queue = snapshot.queues.find((each) => isSameResource(each, resource));
    const input = { queue: resourceOf(resource), id };
    const page = queue && (await read(this.#jobs, snapshot, { id: JSON.stringify(input), input }));
    const { job, isUnreadable, isSearching } = page ?? {};
    const view = withProblem(snapshot, queue ? queueView(queue) : emptyQueueView(resource));
    const stalled = snapshot.stalled.find((each) => each.queue === queue && each.id === id);
    const blockedBy = job?.state === 'running' && stalled?.wait && waitView(snapshot, stalled.wait);
    return {
      view: 'job',
      summary: snapshot.summary,
      id,
      queue: { ...view, ...(isUnreadable && { problem: newerVersion(resource, `job ${id}`) }) },
      ...((queue ? !page || isUnreadable : mayBeMissing(snapshot, resource)) && { isUnread: true }),
      ...(isSearching && { isSearching }),
      ...(!queue && { isUnknownQueue: true }),
      ...(job && { job: { ...job, ...(blockedBy && { blockedBy }) } }),
    };
  }

  /** Finds the jobs whose id is exactly the search term. @throws AuthError */
  async search(
    snapshot: Snapshot,
    { namespace, search = '' }: ListRequest,
  ): Promise<Pick<View & { readonly view: 'home' }, 'jobs' | 'unsearchedQueues' | 'isSearching'>> {
    const id = search.trim();
    if (!isValidId(id)) return { jobs: [] };
    const isInScope = (queue: ResourceId): boolean =>
      namespace === undefined || queue.namespace === namespace;
    const all = snapshot.queues.filter(isInScope);
    const input = { queues: all.slice(0, maxSearchedQueues).map(resourceOf), id };
    const found = await read(this.#searches, snapshot, { id: JSON.stringify([namespace, id]), input });
    const { jobs = [], searched = 0 } = found ?? {};
    const unsearchedQueues = all.length - searched + snapshot.unreadQueues.filter(isInScope).length;
    return {
      jobs,
      ...(unsearchedQueues > 0 && { unsearchedQueues }),
      ...(searched < input.queues.length && snapshot.summary.store.isAnswering && { isSearching: true }),
    };
  }
}

/** Does not wait for etcd while it is known to be unavailable. */
async function read<Input, Page>(
  cache: PageCache<Input, Page>,
  { summary }: Snapshot,
  { id, input }: { readonly id: string; readonly input: Input },
): Promise<Page | undefined> {
  return summary.store.isAnswering ? cache.read(id, input) : cache.last(id);
}

/**
 * Reads the limits and job counts of one group.
 *
 * @returns undefined if a newer version wrote its jobs, or if the queue's format changed after its sample
 * @throws the same errors as `Queue.inspect`
 */
async function countJobGroup(
  conclave: Conclave,
  { queue, group }: JobGroupRequest,
): Promise<CountedGroup | undefined> {
  if (await whyUnread(conclave.store, queue)) return undefined; // `inspect` would convert it
  await using client = conclave.inNamespace(queue.namespace);
  const [state, jobGroup] = await Promise.all([
    client.queue(queue.name).inspect({ group }).catch(unlessNewerVersion),
    readJobGroup(client.store, queue, group),
  ]);
  if (!state) return undefined;
  const { ready, grouped, delayed, held, running, dead } = state;
  return {
    ...jobGroup,
    jobs: { ready, grouped, delayed, held, running: running.length, dead },
  };
}

/** Returns whether a queue can exist although it is not in the snapshot. */
function mayBeMissing(snapshot: Snapshot, queue: ResourceId): boolean {
  if (hasOtherFormat(snapshot, queue)) return true;
  return snapshot.unread.some(
    ({ namespace = queue.namespace, includesQueues }) => includesQueues && namespace === queue.namespace,
  );
}

function hasOtherFormat({ unreadQueues }: Snapshot, queue: ResourceId): boolean {
  return unreadQueues.some((each) => isSameResource(each, queue));
}

/** Returns the state that shows the queue's problem, or else the first state that has jobs. */
function relevantState(queue: QueueSample, [problem]: readonly Problem[]): JobTab | undefined {
  const states = [...((problem && statesByCause[problem.cause]) ?? []), ...usualStates];
  // Without a backlog, a job that is running now has probably finished before its page is shown.
  const isBrief = backlogOf(queue) === 0 && (queue.durations?.usualMs ?? Infinity) < 1_000 && !problem;
  return states.find(
    (state) => state !== 'completed' && queue.jobs[state] > 0 && !(isBrief && state === 'running'),
  );
}

function workerView({ holder, claims, profile = {} }: Worker): WorkerView {
  const { concurrency, maxRunning, rate, usualMs } = profile;
  const since = claims[0]?.details?.since;
  return {
    ...(holder && { holder }),
    running: claims.length,
    ...(since !== undefined && { runningSince: isoTime(since) }),
    ...(concurrency !== undefined && { concurrency }),
    ...(maxRunning !== undefined && { maxRunning }),
    ...(rate && { rate }),
    ...(usualMs !== undefined && { usualMs }),
  };
}

function newerVersion(queue: ResourceId, what: string): Problem {
  return {
    cause: 'unreadable',
    title: 'Written by a newer version',
    severity: 'warning',
    about: resourceOf(queue),
    text: `cannot show ${what} of queue ${queue.name}, because a newer version of Conclave wrote the data`,
    advice: 'Upgrade the dashboard to that version.',
    resources: [],
    processes: [],
    consequences: [],
    consequenceCount: 0,
  };
}

function isValidId(id: string): boolean {
  try {
    encodeName(id);
    return true;
  } catch {
    return false;
  }
}
