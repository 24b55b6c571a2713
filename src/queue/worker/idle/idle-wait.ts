import { toText } from '../../../base/bytes.js';
import type { Timer } from '../../../base/runtime.js';
import { raceSignal } from '../../../base/wait.js';
import { contentOf } from '../../../core/wait-queue/ticket-value.js';
import type { Ticket } from '../../../core/wait-queue/ticket.js';
import type { PositionChange, PositionWatch } from './position-watch.js';
import { type IdleContext, maxNeighbors, type IdlePosition, readPosition } from './position.js';
import { wakeAll } from './wake-up.js';

/** The number of workers at the back that check for stalls. They were alive most recently. */
const backups = 5;
/** Up to this many idle workers are all backups. Two events per job cost them less than changing their role. */
const maxAllBackups = 11;
/** How long the first job or the wait queue may stand still before the workers ahead count as stalled. */
const minStallMs = 250;
/** A slow etcd must not look like a stall, because waking all workers would slow it down further. */
const stallRoundTrips = 8;
const maxStallMs = 1_000;

/** A timer after which the worker reads again, and the progress that it then compares with. */
interface StallCheck {
  readonly timer: Timer;
  readonly earlier:
    | { readonly revision: bigint; readonly firstJob: string; readonly index: number | undefined }
    | undefined;
  isDue: boolean;
}

/**
 * One wait of an idle worker for its turn. The first worker watches the jobs, every other one watches its
 * predecessor, and the backups check that the jobs get claimed. No guarantee depends on whose turn it is,
 * because every claim takes the first jobs.
 */
export class IdleWait {
  readonly #context: IdleContext;
  readonly #ticket: Ticket;
  readonly #watch: PositionWatch;
  readonly #changes: PositionChange[] = [];
  #check: StallCheck | undefined;
  #stallMs = minStallMs;
  #notify: () => void = () => {};

  /** @param onFailure called if a watch fails, after a compaction for example */
  constructor(
    context: IdleContext & { readonly watch: PositionWatch },
    ticket: Ticket,
    onFailure: (error: unknown) => void,
  ) {
    this.#context = context;
    this.#ticket = ticket;
    this.#watch = context.watch;
    const changed = (change: PositionChange): void => {
      this.#changes.push(change);
      this.#notify();
    };
    this.#watch.resume(ticket, { changed, ended: onFailure });
  }

  /**
   * Resolves when it is this worker's turn. The position has no jobs if the worker was woken too late for one.
   *
   * @param joined the position that the worker read as it joined. It lists too few jobs to share them out, so the
   *   first worker reads again if there are any.
   */
  async run(joined: IdlePosition | undefined, signal: AbortSignal): Promise<IdlePosition> {
    let change: PositionChange | undefined;
    let known = joined?.predecessor || joined?.jobs.length === 0 ? joined : undefined;
    // In a busy queue, the worker has left the back before it would start to watch the jobs as a backup.
    if (known?.predecessor && !this.#watch.isWatchingClaims) this.#checkLater(undefined);
    for (; ; known = undefined) {
      // A watch that starts before the read saves a second read.
      if (!known && change?.kind !== 'own ticket')
        this.#watch.watchJobs({ withClaims: this.#check?.isDue ?? false });
      const earlier = this.#takeDueCheck();
      const position = known ?? (await this.#read(signal));
      this.#stallMs = Math.min(maxStallMs, Math.max(minStallMs, stallRoundTrips * position.roundTripMs));
      const { revision, jobs, predecessor, claiming } = position;
      if (position.isWoken || (!predecessor && jobs.length > claiming.length)) return position;
      if (earlier && isStalled(position, earlier)) {
        wakeAll(this.#context, revision).catch(() => {}); // the next job shows the stall again
        return { ...position, workers: 1 };
      }
      this.#watchFrom(position, change?.kind === 'unreported job');
      change = await (predecessor ? this.#waitBehind(position, signal) : this.#waitInFront(position, signal));
      // A single job needs no read. To share several, the worker has to know who else is idle by now.
      const [event, ...more] = change?.kind === 'jobs' ? change.events : [];
      if (event?.type === 'put' && jobs.length + more.length + this.#changes.length === 0)
        return { ...position, jobs: [this.#context.search.decode(event.kv)] };
    }
  }

  close(workerStop: AbortSignal | undefined): void {
    this.#cancelCheck();
    this.#watch.suspend(workerStop);
  }

  #read(signal: AbortSignal): Promise<IdlePosition> {
    this.#changes.length = 0;
    return readPosition(this.#context, this.#ticket, signal);
  }

  /** Starts the watches and the check that a position calls for. */
  #watchFrom(position: IdlePosition, mustCheck: boolean): void {
    const { revision, pause, jobs, index, predecessor, claiming, successors } = position;
    const peers = predecessor ? successors.filter((each) => contentOf(each)?.backup) : [];
    const isInMiddle = peers.length >= backupsAt(position);
    if (jobs[0] && (!isInMiddle || mustCheck)) this.#checkLater({ revision, firstJob: jobs[0].key, index });
    else if (!predecessor) this.#cancelCheck();
    // The worker may become a backup when one of these leaves. Far from the back, one departure cannot do that.
    const behind = peers.length < maxNeighbors ? peers.slice(0, backups) : peers.slice(-1);
    this.#watch.watchKeys(revision, [predecessor ?? claiming[0], ...(isInMiddle ? behind : [pause])]);
    if (isInMiddle || pause || (predecessor && this.#check)) this.#watch.unwatchJobs();
    else this.#watch.watchJobs({ withClaims: predecessor !== undefined });
  }

  async #waitInFront({ revision }: IdlePosition, signal: AbortSignal): Promise<PositionChange | undefined> {
    for (;;) {
      const change = await this.#nextChange(revision, signal);
      const events = change?.kind === 'jobs' ? change.events : [];
      if (events.length === 0 || events.some(({ type }) => type === 'put')) return change;
    }
  }

  /**
   * Waits behind another worker. A backup that sees each job claimed before the next one arrives needs no check.
   * Otherwise, or once it has probably moved up, it stops watching the jobs until its check.
   */
  async #waitBehind(position: IdlePosition, signal: AbortSignal): Promise<PositionChange | undefined> {
    const { revision, index } = position;
    for (let arrivals = 0; ;) {
      const change = await this.#nextChange(revision, signal);
      if (change?.kind !== 'jobs' || change.events.length === 0) return change;
      for (const { type, kv } of change.events) {
        if (type === 'put') {
          if (this.#check || ++arrivals > backupsAt(position)) this.#watch.unwatchJobs();
          this.#checkLater({ revision: change.revision, firstJob: toText(kv.key), index });
        } else if (this.#watch.isWatchingJobs) this.#cancelCheck();
      }
    }
  }

  /** Returns the next change after `revision`, or undefined when a check is due. */
  async #nextChange(revision: bigint, signal: AbortSignal): Promise<PositionChange | undefined> {
    while (!this.#check?.isDue) {
      const change = this.#changes.shift();
      if (!change)
        await raceSignal(
          new Promise<void>((resolve) => {
            this.#notify = resolve;
          }),
          signal,
        );
      else if (change.revision > revision && (change.kind !== 'jobs' || this.#watch.isWatchingJobs))
        return change;
    }
    return undefined;
  }

  /** Checks one job at a time, so the cost does not grow with the rate of jobs. */
  #checkLater(earlier: StallCheck['earlier']): void {
    if (this.#check?.earlier) return;
    this.#cancelCheck();
    const timer = this.#context.client.runtime.setTimer(this.#stallMs, () => {
      check.isDue = true;
      this.#notify();
    });
    const check: StallCheck = { timer, earlier, isDue: false };
    this.#check = check;
  }

  #cancelCheck(): void {
    this.#check?.timer.cancel();
    this.#check = undefined;
  }

  #takeDueCheck(): StallCheck['earlier'] {
    const check = this.#check;
    if (!check?.isDue) return undefined;
    this.#check = undefined;
    return check.earlier;
  }
}

function backupsAt({ workers }: IdlePosition): number {
  return workers <= maxAllBackups ? maxAllBackups : backups;
}

/**
 * Busy workers keep the jobs moving past a stalled worker, so the wait queue has to move too. They may also just
 * be winning every job, so the first one must have waited for a quarter of the revisions since the check began.
 */
function isStalled(
  { revision, jobs: [job], index }: IdlePosition,
  earlier: NonNullable<StallCheck['earlier']>,
): boolean {
  if (!job) return false;
  const isLate = 4n * (revision - job.modRevision) >= revision - earlier.revision;
  return job.key === earlier.firstJob || (isLate && index !== undefined && index === earlier.index);
}
