import { idIn } from '../../../src/queue/model/lane.js';
import { QueueLayout } from '../../../src/queue/model/keys.js';
import { parseFacts } from '../history/facts.js';
import { type Lifetime, lifetimesOf } from '../history/lifetimes.js';
import type { Change, Facts } from '../history/record.js';
import { grouped } from './grouped.js';

/** A period that a job spends in one waiting or running state. */
export interface Phase {
  readonly kind: 'held' | 'ready' | 'group' | 'delayed' | 'active';
  readonly lifetime: Lifetime;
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
    const id = idIn(key);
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
  return [...parts]
    .flatMap(([id, own]) => own.bodies.map((body) => jobOf(id, body, own)))
    .sort((a, b) => a.body.createRevision - b.body.createRevision);
}

function jobOf(id: string, body: Lifetime, { phases, claims, ends, cancels }: Parts): StoredJob {
  const content = parseFacts(body.versions[0]?.value ?? '');
  const { value } = content;
  const isOwn = ({ createRevision }: Lifetime): boolean =>
    body.createRevision <= createRevision && createRevision < body.deleteRevision;
  const own = phases.filter(({ lifetime }) => isOwn(lifetime));
  const remembered = ends.find(({ createRevision }) => createRevision === body.deleteRevision);
  const isDead = remembered?.key.includes('/dead/');
  const mark = cancels.find(isOwn);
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
    claims: claims
      .filter(isOwn)
      .map((lifetime) => ({ token: lifetime.createRevision, lifetime, end: endOf(lifetime) })),
    remembered,
    hasFreeId,
    ended: hasEnded ? how : undefined,
    isRetriedDeadLetter: parseFacts(own[0]?.lifetime.versions[0]?.value ?? '')['because'] === 'retried',
    cancelledAt: mark?.createRevision ?? (isCancelled ? body.deleteRevision : undefined),
  };
}

/** Groups jobs by tag. A tag may be reused after its job has finished. */
export function byTag(jobs: readonly StoredJob[]): Map<string, StoredJob[]> {
  return grouped(jobs, ({ tag }) => tag);
}
