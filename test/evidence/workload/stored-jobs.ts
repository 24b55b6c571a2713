import { idIn } from '../../../src/queue/model/lane.js';
import { QueueLayout } from '../../../src/queue/model/keys.js';
import { parseFacts } from '../history/facts.js';
import { listedName } from '../history/jobs/stretches.js';
import { existsAt, type Lifetime, lifetimesOf } from '../history/lifetimes.js';
import type { Change, Facts } from '../history/record.js';
import { grouped } from './grouped.js';
import { listEntries, type ListEntry } from './listed-jobs.js';

/** A period that a job spends in one waiting or running state. In format 2, a job in an offer is `ready`. */
export interface Phase {
  readonly kind: 'held' | 'ready' | 'group' | 'delayed' | 'active';
  readonly lifetime: Lifetime;
  /** The first due time of a delayed job, unless its key has it. */
  readonly dueAt?: number | undefined;
}

/** A worker's claim on a job. */
export interface StoredClaim {
  readonly token: number;
  readonly lifetime: Lifetime;
  /**
   * `lost` means that only the claim was deleted. `moved` means that the job was returned or scheduled for a
   * retry.
   */
  readonly end: 'done' | 'dead' | 'moved' | 'lost' | 'open';
}

/** A job as etcd recorded it, from its enqueue until it finished. */
export interface StoredJob {
  readonly id: string;
  /** The client's name for the job, which is independent of its id. */
  readonly tag: string;
  readonly body: Lifetime;
  readonly content: Facts;
  /** Oldest first. */
  readonly phases: readonly Phase[];
  readonly claims: readonly StoredClaim[];
  /** The periods during which the job was set aside for a worker. @default none, as in format 1 */
  readonly offers?: readonly Lifetime[];
  /** The job's dead-letter entry or result, if one was kept. */
  readonly remembered: Lifetime | undefined;
  /** Whether the job was canceled while waiting, so that its id can be reused immediately. */
  readonly hasFreeId: boolean;
  /** Undefined if the job has not finished. */
  readonly ended: 'completed' | 'cancelled' | 'dead' | undefined;
  /** Whether the job was retried from the dead-letter queue. */
  readonly isRetriedDeadLetter: boolean;
  /** The revision from which the job must not be retried. */
  readonly cancelledAt: number | undefined;
}

interface Parts {
  readonly bodies: Lifetime[];
  readonly phases: Phase[];
  readonly claims: Lifetime[];
  readonly ends: Lifetime[];
  readonly cancels: Lifetime[];
}

/** Returns all jobs that a queue ever had, in the order in which they were enqueued. */
export function storedJobs(changes: readonly Change[], namespace: string, queue: string): StoredJob[] {
  const layout = new QueueLayout(namespace, queue);
  const parts = new Map<string, Parts>();
  const partsOf = (key: string): Parts => {
    const id = idIn(key.replace('=', ''));
    const own = parts.get(id) ?? { bodies: [], phases: [], claims: [], ends: [], cancels: [] };
    parts.set(id, own);
    return own;
  };
  const ends = [layout.dead, `${layout.prefix}result/`, `${layout.prefix}cancelled/`];
  const below = changes.filter(({ key }) => key.startsWith(layout.prefix));
  for (const lifetime of lifetimesOf(below)) {
    const { key } = lifetime;
    const isBelow = (start: string): boolean => key.startsWith(start);
    if (isBelow(layout.jobs)) partsOf(key).bodies.push(lifetime);
    else if (ends.some(isBelow)) partsOf(key).ends.push(lifetime);
    else if (isBelow(`${layout.prefix}cancel/`)) partsOf(key).cancels.push(lifetime);
    else if (isBelow(layout.ready.prefix)) partsOf(key).phases.push({ kind: 'ready', lifetime });
    else if (isBelow(`${layout.prefix}group/`)) partsOf(key).phases.push({ kind: 'group', lifetime });
    else if (isBelow(layout.held)) partsOf(key).phases.push({ kind: 'held', lifetime });
    else if (isBelow(layout.delayed)) partsOf(key).phases.push({ kind: 'delayed', lifetime });
    else if (isBelow(layout.active) && !key.includes('/', layout.active.length))
      partsOf(key).phases.push({ kind: 'active', lifetime });
    else if (isBelow(layout.active)) partsOf(key.slice(0, key.lastIndexOf('/'))).claims.push(lifetime);
  }
  const entries = listEntries(below, layout.prefix);
  const historyOf = (body: Lifetime, own: Parts): JobHistory => {
    if (entries.size === 0) return keyedHistory(body, own);
    const name = listedName(body.key.slice(layout.jobs.length), body.createRevision);
    return listedHistory(body, entries.get(name) ?? [], own);
  };
  return [...parts]
    .flatMap(([id, own]) => own.bodies.map((body) => jobOf(id, body, { ...own, ...historyOf(body, own) })))
    .sort((a, b) => a.body.createRevision - b.body.createRevision);
}

/** What the formats store differently about one job. */
interface JobHistory extends Pick<StoredJob, 'phases' | 'offers' | 'isRetriedDeadLetter'> {
  readonly claims: readonly Lifetime[];
}

function keyedHistory(body: Lifetime, { phases, claims }: Parts): JobHistory {
  const own = phases.filter(({ lifetime }) => existsAt(body, lifetime.createRevision));
  return {
    phases: own,
    claims: claims.filter(({ createRevision }) => existsAt(body, createRevision)),
    isRetriedDeadLetter: parseFacts(own[0]?.lifetime.versions[0]?.value ?? '')['because'] === 'retried',
  };
}

/** Each entry is a phase while it is valid, so a job with two entries or none has two phases or none. */
function listedHistory(
  body: Lifetime,
  all: readonly ListEntry[],
  { ends, phases: keyed }: Parts,
): JobHistory {
  const { deleteRevision, deletedAt } = body;
  const whileValid = (lifetime: Lifetime): Lifetime =>
    lifetime.deleteRevision < deleteRevision ? lifetime : { ...lifetime, deleteRevision, deletedAt };
  const entries = all.filter(({ lifetime }) => existsAt(body, lifetime.createRevision));
  const phases = keyed.filter(({ lifetime }) => lifetime.createRevision === body.createRevision); // held
  for (const entry of entries) {
    const kind = entry.kind === 'offer' ? 'ready' : entry.kind === 'run' ? 'active' : entry.kind;
    const lifetime = whileValid(entry.lifetime);
    const last = phases.at(-1);
    if (
      last?.kind === kind &&
      kind !== 'active' &&
      last.lifetime.deleteRevision === lifetime.createRevision
    ) {
      const { createRevision, createdAt } = last.lifetime;
      phases[phases.length - 1] = { ...last, lifetime: { ...lifetime, createRevision, createdAt } };
    } else phases.push({ kind, lifetime, dueAt: entry.dueAt });
  }
  return {
    phases,
    claims: entries.flatMap(({ claim }) => (claim ? whileValid(claim) : [])),
    offers: entries.flatMap(({ kind, lifetime }) => (kind === 'offer' ? whileValid(lifetime) : [])),
    isRetriedDeadLetter: ends.some(
      (end) => end.key.includes('/dead/') && end.deleteRevision === body.createRevision,
    ),
  };
}

function jobOf(id: string, body: Lifetime, parts: JobHistory & Pick<Parts, 'ends' | 'cancels'>): StoredJob {
  const { phases: own, claims, offers = [], isRetriedDeadLetter, ends, cancels } = parts;
  const content = parseFacts(body.versions[0]?.value ?? '');
  const { value } = content;
  const remembered = ends.find(({ createRevision }) => createRevision === body.deleteRevision);
  const isDead = remembered?.key.includes('/dead/');
  const mark = cancels.find(({ createRevision }) => existsAt(body, createRevision));
  // If no result was kept, the cancellation marker decides. No result can be kept while etcd is over quota,
  // but only a cancellation deletes a waiting job.
  const hasEnded = body.deleteRevision < Infinity;
  const wasWaiting = hasEnded && !remembered && own.at(-1)?.kind !== 'active';
  const hasFreeId = wasWaiting || (remembered?.key.includes('/cancelled/') ?? false);
  const isMarked = mark !== undefined || hasFreeId;
  const state = parseFacts(remembered?.versions[0]?.value ?? '')['state'] ?? (isMarked && 'cancelled');
  const isCancelled = !isDead && state === 'cancelled';
  const how = isDead ? 'dead' : isCancelled ? 'cancelled' : 'completed';
  const active = new Map(own.map(({ lifetime }) => [lifetime.createRevision, lifetime]));
  const endOf = ({ createRevision, deleteRevision }: Lifetime): StoredClaim['end'] => {
    if (deleteRevision === Infinity) return 'open';
    if (deleteRevision === body.deleteRevision) return isDead ? 'dead' : 'done';
    return active.get(createRevision)?.deleteRevision === deleteRevision ? 'moved' : 'lost';
  };
  return {
    id,
    tag: typeof value === 'string' ? value : '',
    body,
    content,
    phases: own,
    offers,
    claims: claims.map((lifetime) => ({ token: lifetime.createRevision, lifetime, end: endOf(lifetime) })),
    remembered,
    hasFreeId,
    ended: hasEnded ? how : undefined,
    isRetriedDeadLetter,
    cancelledAt: mark?.createRevision ?? (isCancelled ? body.deleteRevision : undefined),
  };
}

/** Groups jobs by tag. A tag may be reused after its job has finished. */
export function byTag(jobs: readonly StoredJob[]): Map<string, StoredJob[]> {
  return grouped(jobs, ({ tag }) => tag);
}
