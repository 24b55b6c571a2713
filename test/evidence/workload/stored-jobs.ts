import { idIn } from '../../../src/queue/model/lane.js';
import { QueueLayout } from '../../../src/queue/model/keys.js';
import { parseFacts } from '../history/facts.js';
import { type Life, livesOf } from '../history/lives.js';
import type { Change, Facts } from '../history/record.js';
import { grouped } from './grouped.js';

/** A place where a job waits or runs, and the period that the job spends there. */
export interface Place {
  readonly kind: 'held' | 'ready' | 'group' | 'delayed' | 'active';
  readonly life: Life;
}

/** A worker's claim on a job. */
export interface StoredClaim {
  readonly token: number;
  readonly life: Life;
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
  readonly body: Life;
  readonly content: Facts;
  /** Oldest first. */
  readonly places: readonly Place[];
  readonly claims: readonly StoredClaim[];
  /** The job's dead-letter entry or result, if one was kept. */
  readonly remembered: Life | undefined;
  /** Whether the job was canceled while waiting, so that its id can be reused immediately. */
  readonly hasFreeId: boolean;
  /** Undefined if the job has not finished. */
  readonly ended: 'completed' | 'cancelled' | 'dead' | undefined;
  /** Whether the job was retried from the dead-letter queue. */
  readonly isBack: boolean;
  /** The revision from which the job must not be retried. */
  readonly cancelledAt: number | undefined;
}

interface Parts {
  readonly bodies: Life[];
  readonly places: Place[];
  readonly claims: Life[];
  readonly ends: Life[];
  readonly cancels: Life[];
}

/** Returns all jobs that a queue ever had, in the order in which they were enqueued. */
export function storedJobs(changes: readonly Change[], namespace: string, queue: string): StoredJob[] {
  const layout = new QueueLayout(namespace, queue);
  const parts = new Map<string, Parts>();
  const partsOf = (key: string): Parts => {
    const id = idIn(key);
    const its = parts.get(id) ?? { bodies: [], places: [], claims: [], ends: [], cancels: [] };
    parts.set(id, its);
    return its;
  };
  const ends = [layout.dead, `${layout.prefix}result/`, `${layout.prefix}cancelled/`];
  const below = changes.filter(({ key }) => key.startsWith(layout.prefix));
  for (const life of livesOf(below)) {
    const { key } = life;
    const isBelow = (start: string): boolean => key.startsWith(start);
    if (isBelow(layout.jobs)) partsOf(key).bodies.push(life);
    else if (ends.some(isBelow)) partsOf(key).ends.push(life);
    else if (isBelow(`${layout.prefix}cancel/`)) partsOf(key).cancels.push(life);
    else if (isBelow(layout.ready.prefix)) partsOf(key).places.push({ kind: 'ready', life });
    else if (isBelow(`${layout.prefix}group/`)) partsOf(key).places.push({ kind: 'group', life });
    else if (isBelow(layout.held)) partsOf(key).places.push({ kind: 'held', life });
    else if (isBelow(layout.delayed)) partsOf(key).places.push({ kind: 'delayed', life });
    else if (isBelow(layout.active) && !key.includes('/', layout.active.length))
      partsOf(key).places.push({ kind: 'active', life });
    else if (isBelow(layout.active)) partsOf(key.slice(0, key.lastIndexOf('/'))).claims.push(life);
  }
  return [...parts]
    .flatMap(([id, its]) => its.bodies.map((body) => jobOf(id, body, its)))
    .sort((a, b) => a.body.createRevision - b.body.createRevision);
}

function jobOf(id: string, body: Life, { places, claims, ends, cancels }: Parts): StoredJob {
  const content = parseFacts(body.forms[0]?.value ?? '');
  const { value } = content;
  const isIts = ({ createRevision }: Life): boolean =>
    body.createRevision <= createRevision && createRevision < body.deleteRevision;
  const its = places.filter(({ life }) => isIts(life));
  const remembered = ends.find(({ createRevision }) => createRevision === body.deleteRevision);
  const isDead = remembered?.key.includes('/dead/');
  const mark = cancels.find(isIts);
  // If no result was kept, the cancellation marker decides. No result can be kept while etcd is over quota,
  // but only a cancellation deletes a waiting job.
  const hasEnded = body.deleteRevision < Infinity;
  const wasWaiting = hasEnded && !remembered && its.at(-1)?.kind !== 'active';
  const hasFreeId = wasWaiting || (remembered?.key.includes('/cancelled/') ?? false);
  const isMarked = mark !== undefined || hasFreeId;
  const state = parseFacts(remembered?.forms[0]?.value ?? '')['state'] ?? (isMarked && 'cancelled');
  const isCancelled = !isDead && state === 'cancelled';
  const how = isDead ? 'dead' : isCancelled ? 'cancelled' : 'completed';
  const active = new Map(its.map(({ life }) => [life.createRevision, life]));
  const endOf = ({ createRevision, deleteRevision }: Life): StoredClaim['end'] => {
    if (deleteRevision === Infinity) return 'open';
    if (deleteRevision === body.deleteRevision) return isDead ? 'dead' : 'done';
    return active.get(createRevision)?.deleteRevision === deleteRevision ? 'moved' : 'lost';
  };
  return {
    id,
    tag: typeof value === 'string' ? value : '',
    body,
    content,
    places: its,
    claims: claims.filter(isIts).map((life) => ({ token: life.createRevision, life, end: endOf(life) })),
    remembered,
    hasFreeId,
    ended: hasEnded ? how : undefined,
    isBack: parseFacts(its[0]?.life.forms[0]?.value ?? '')['because'] === 'retried',
    cancelledAt: mark?.createRevision ?? (isCancelled ? body.deleteRevision : undefined),
  };
}

/** Groups jobs by tag. A tag may be reused after its job has finished. */
export function byTag(jobs: readonly StoredJob[]): Map<string, StoredJob[]> {
  return grouped(jobs, ({ tag }) => tag);
}
