import { toText } from '../../base/bytes.js';
import { messageKey, sessionPrefix } from '../../base/keys.js';
import type { KeyValue, StoreEvent } from '../../store/model/results.js';
import type { QueueLayout } from '../model/keys.js';
import { readById } from './read-by-id.js';
import type { TaskLoop, ResyncIntervals } from './reconcile.js';

const intervals: ResyncIntervals = { everyMs: 60_000, whileEmptyMs: 600_000 };
/** The number of events between two scans above which a queue is busy. A job causes four. */
const maxQuietEvents = 400;

/**
 * Reports the jobs that may have lost their claim, without receiving an event for each job of a busy queue.
 *
 * It watches the running jobs until the queue turns out to be busy, and then the sessions. A lease and a
 * force-release both delete claims in a revision that also changes a key under `session/`, so it returns to
 * the running jobs from that revision. Each watch starts where the previous one stopped. A claim that is
 * deleted in any other way while the sessions are watched is found by the next scan.
 */
export class ClaimWatch {
  readonly #loop: TaskLoop;
  readonly #onCandidate: (id: string) => void;
  /** The number of events of each watch since the last scan. */
  #events = { jobs: 0, sessions: 0 };
  #cancel: (() => void) | undefined;

  constructor(loop: TaskLoop, onCandidate: (id: string) => void) {
    this.#loop = loop;
    this.#onCandidate = onCandidate;
  }

  /**
   * Reads the keys of all running jobs, and watches them from there. This must be rare, because etcd also
   * visits the keys of all jobs that ran since its last compaction.
   */
  async scan(): Promise<void> {
    const { client, layout, signal } = this.#loop.context;
    const { revision, results } = await readById(client.store, [layout.active], { keysOnly: true, signal });
    const kvs = results.flatMap((slice) => slice.kvs);
    this.#report(kvs, 'running');
    this.#loop.resyncWithin(kvs.length > 0 ? intervals.everyMs : intervals.whileEmptyMs);
    // A quiet queue keeps its watch, because a new watch on an idle stream would need a new login.
    const keepsWatch = this.#cancel !== undefined && !this.#isBusy;
    this.#events = { jobs: 0, sessions: 0 };
    if (!keepsWatch) this.#watchJobs(revision + 1n);
  }

  get #isBusy(): boolean {
    return this.#events.jobs > maxQuietEvents;
  }

  #watchJobs(startRevision: bigint): void {
    const options = { startRevision, exclude: this.#isBusy ? (['put'] as const) : [] };
    this.#switchTo(this.#loop.context.layout.active, options, (events, revision, isCaughtUp) => {
      this.#report(keysOf(events, 'delete'), 'claim');
      this.#report(keysOf(events, 'put'), 'running');
      this.#loop.resyncWithin(intervals.everyMs);
      this.#events.jobs += events.length;
      // Catching up first covers all sessions that ended together, which would otherwise take a switch each.
      if (this.#isBusy && isCaughtUp && this.#events.jobs > this.#events.sessions)
        this.#watchSessions(revision + 1n);
    });
  }

  #watchSessions(startRevision: bigint): void {
    const sessions = sessionPrefix(this.#loop.context.client.namespace);
    const mayDeleteClaims = ({ type, kv }: StoreEvent): boolean =>
      type === 'delete' || toText(kv.key).includes(messageKey('', 'forced', ''), sessions.length);
    this.#switchTo(sessions, { startRevision }, (events, revision) => {
      if (events.some(mayDeleteClaims)) return this.#watchJobs(revision);
      this.#events.sessions++;
      // Hand-over notices can far outnumber the jobs. Doubling keeps the number of switches logarithmic.
      if (this.#events.sessions > 2 * this.#events.jobs) this.#watchJobs(revision);
    });
  }

  #switchTo(...watch: Parameters<TaskLoop['watch']>): void {
    const cancelPrevious = this.#cancel;
    this.#cancel = this.#loop.watch(...watch);
    cancelPrevious?.();
  }

  #report(kvs: readonly KeyValue[], role: 'running' | 'claim'): void {
    for (const id of unpaired(this.#loop.context.layout, kvs, role).keys()) this.#onCandidate(id);
  }
}

/** Returns, by job id, the running jobs that lack a claim among these keys, or the claims that lack a job. */
export function unpaired(
  layout: QueueLayout,
  kvs: readonly KeyValue[],
  role: 'running' | 'claim',
): ReadonlyMap<string, KeyValue> {
  const found = new Map<string, KeyValue>();
  const paired: string[] = [];
  for (const kv of kvs) {
    const key = layout.parse(toText(kv.key));
    if (key?.role === role) found.set(key.id, kv);
    else if (key) paired.push(key.id);
  }
  for (const id of paired) found.delete(id);
  return found;
}

function keysOf(events: readonly StoreEvent[], type: StoreEvent['type']): readonly KeyValue[] {
  return events.filter((event) => event.type === type).map(({ kv }) => kv);
}
