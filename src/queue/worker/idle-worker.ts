import type { Runtime, Timer } from '../../base/runtime.js';
import { raceSignal, withOwnSignal } from '../../base/wait.js';
import { Line } from '../../line/line.js';
import { leaveLine } from '../../line/remove-ticket.js';
import { takeTicket } from '../../line/take.js';
import type { Ticket, TicketRequest } from '../../line/ticket.js';
import { withRoom } from '../../session/lease-pool.js';
import type { Session } from '../../session/session.js';
import { compare, type Compare, put, remove, type RemoveOp } from '../../store/model/operations.js';
import type { QueueContext } from '../model/context.js';
import type { Search, WaitingJob } from '../model/search.js';
import type { IdleContext } from './idle-context.js';
import { PeerWatch } from './peer-watch.js';
import { ReadyWatch } from './ready-watch.js';
import { Standby } from './standby.js';

/**
 * How long a job may stay first before any worker at the front may claim it. The worker whose turn it is may
 * be stalled.
 */
const headTimeoutMs = 250;
/** How long a job may stay first before any worker may claim it. The whole front may be stalled. */
const frontTimeoutMs = 2 * headTimeoutMs;
/** How long every worker watches the jobs after an alert. */
const alertMs = 15_000;

/** The jobs that a worker may try to claim, in order, and the conditions for the claim. */
export interface Candidates {
  readonly jobs: readonly WaitingJob[];
  /** The number of idle processes, including this one. */
  readonly workers: number;
  /** True if the first job stayed unclaimed for so long that the workers ahead may be stalled. */
  readonly isLate: boolean;
  readonly if: readonly Compare[];
}

/**
 * A process that is waiting for a job. Idle workers form a wait queue, and the worker at position i reacts to
 * the job at position i, so they do not all compete for the same job. A worker that is not first claims its
 * job only if all earlier jobs are claimed, so a stalled worker delays the others briefly but cannot change
 * the order.
 *
 * Only the workers at the two ends of the wait queue watch it and the jobs, and the others are on standby.
 * The front claims the jobs. If it stalls, the back, whose workers were alive most recently, alerts all.
 */
export class IdleWorker {
  readonly session: Session;
  readonly #context: IdleContext;
  #watching: { readonly peers: PeerWatch; readonly ready: ReadyWatch } | undefined;
  #standby: Standby | undefined;
  /** Set while an alert keeps this worker from going on standby. */
  #alertTimer: Timer | undefined;
  #onChange: () => void = () => {};
  #onWoken: () => void = () => {};
  #onFailure: (error: unknown) => void = () => {};

  /** Joins the wait queue. Costs one round trip. The ticket only marks a position, and is never admitted. */
  static async join(
    context: QueueContext,
    search: Search,
    { session, spec }: Pick<TicketRequest, 'session' | 'spec'>,
    signal: AbortSignal,
  ): Promise<IdleWorker> {
    const { connection, layout } = context;
    const line = new Line({ prefix: layout.workers, ticketPrefix: layout.waiting, title: layout.title });
    const request: Omit<TicketRequest, 'session'> = {
      lines: [line],
      title: `worker of ${layout.title}`,
      spec,
      views: connection.idleViews,
      reads: 'short line',
    };
    const ticket = await withRoom(session, { keys: 1, signal }, (owner) =>
      takeTicket({ ...request, session: owner }, { signal }),
    );
    return new IdleWorker(context, search, line, ticket);
  }

  private constructor(context: QueueContext, search: Search, line: Line, ticket: Ticket) {
    this.session = ticket.session;
    this.#context = {
      ...context,
      search,
      line,
      ticket,
      onChange: () => this.#changed(),
      onAlert: () => this.#alerted(),
      onFailure: (error) => {
        this.#stop(); // the next call of `nextCandidates` starts again
        this.#onFailure(error);
      },
    };
  }

  /** Returns the operations with which a successful claim leaves the wait queue. */
  opsToLeave(): readonly RemoveOp[] {
    return [remove(this.#context.ticket.key)];
  }

  /** Cleans up after a claim has removed the ticket. */
  hasLeft(): void {
    this.session.messages.end(this.#context.ticket.key);
    this.#stop();
  }

  /** Leaves the wait queue without a job. Never rejects. */
  async leave(): Promise<void> {
    this.#stop();
    await leaveLine(this.#context.ticket);
  }

  /** Makes `nextCandidates` resolve with undefined. */
  wake(): void {
    this.#onWoken();
  }

  /**
   * Resolves with the jobs to try when it is this worker's turn, or with undefined after `wake`. While
   * nothing happens, the only request is the periodic resync that all idle workers share.
   *
   * @throws the signal's reason; SessionLostError; ConflictError if another client removed the ticket
   */
  async nextCandidates(signal: AbortSignal): Promise<Candidates | undefined> {
    const { connection, ticket } = this.#context;
    const headTimer = new HeadTimer(connection.runtime);
    try {
      return await withOwnSignal(signal, async (ended) => {
        const decided = new Promise<Candidates | 'removed' | undefined>((resolve, reject) => {
          const decide = (isLate: boolean): void => {
            const peers = this.#watching?.peers.peers;
            const turn = peers?.isQueued === false ? 'removed' : this.#candidates(isLate);
            if (turn) return resolve(turn);
            this.#watching?.ready.reach(peers?.position ?? 0);
            const timeoutMs = peers?.position === undefined ? frontTimeoutMs : headTimeoutMs;
            headTimer.track(this.#available[0]?.key, timeoutMs, () => {
              if (timeoutMs === frontTimeoutMs) this.#raiseAlert(this.#watching?.peers.peers?.revision ?? 0n);
              decide(true);
            });
          };
          this.#onChange = () => decide(false);
          this.#onWoken = () => resolve(undefined);
          this.#onFailure = reject;
        });
        if (!this.#watching && !this.#standby) this.#watch();
        this.#onChange();
        const explained = decided.then((turn) => (turn === 'removed' ? ticket.explainGone(ended) : turn));
        return raceSignal(raceSignal(explained, ended), this.session.signal);
      });
    } finally {
      headTimer.cancel();
      this.#onChange = this.#onWoken = this.#onFailure = () => {};
    }
  }

  /** The known jobs that can be claimed. There are none while the queue is paused. */
  get #available(): readonly WaitingJob[] {
    return this.#watching?.peers.peers?.isPaused === false ? this.#watching.ready.jobs : [];
  }

  #candidates(isLate: boolean): Candidates | undefined {
    const peers = this.#watching?.peers.peers;
    const jobs = this.#available;
    const position = isLate ? 0 : peers?.position;
    const mine = position === undefined ? undefined : jobs[position];
    if (!peers || !mine) return undefined;
    const workers = peers.count;
    if (position === 0) return { jobs, workers, isLate, if: [] };
    const isFirst = this.#context.search.isFirst(mine, this.#watching?.ready.syncedTo);
    return { jobs: [mine], workers, isLate, if: isFirst };
  }

  /** Starts watching the jobs and the wait queue. */
  #watch(): void {
    // The transaction that created the ticket has read a short wait queue. That is no use after a standby.
    const taken = this.#standby ? undefined : this.#context.ticket.entries[0]?.taken;
    this.#closeWatches();
    this.#watching = {
      ready: new ReadyWatch(this.#context),
      peers: new PeerWatch(this.#context, taken?.revision ? taken : undefined),
    };
  }

  /** Goes on standby if this worker is far from both ends, and reconsiders its turn. */
  #changed(): void {
    const peers = this.#watching?.peers.peers;
    const anchors = peers?.anchors;
    if (anchors && peers.isQueued && !this.#alertTimer) {
      this.#closeWatches();
      this.#standby = new Standby(this.#context, {
        anchors,
        revision: peers.revision,
        lateMs: frontTimeoutMs,
        onMoved: () => this.#watch(),
        onLate: (revision) => this.#raiseAlert(revision),
      });
    }
    this.#onChange();
  }

  /**
   * Makes all workers watch the jobs. Of the workers that raise an alert together, only one writes the key.
   * A failure is ignored, because the resync of each worker also finds a late job.
   *
   * @param revision the revision up to which this worker knows of no alert
   */
  #raiseAlert(revision: bigint): void {
    if (this.#alertTimer) return;
    const { connection, layout } = this.#context;
    const { leaseId: lease, signal } = this.session;
    const isNew = compare.modRevision(layout.alert, '<', revision + 1n);
    connection.store
      .commitAlone({ if: [isNew], then: [put(layout.alert, '', { lease })] }, { signal })
      .catch(() => {});
    this.#alerted();
  }

  #alerted(): void {
    const onElapsed = (): void => {
      this.#alertTimer = undefined;
      this.#changed();
    };
    this.#alertTimer?.cancel();
    this.#alertTimer = this.#context.connection.runtime.setTimer(alertMs, onElapsed, { background: true });
    if (this.#standby) this.#watch();
  }

  #closeWatches(): void {
    this.#watching?.ready.close();
    this.#watching?.peers.close();
    this.#standby?.close();
    this.#watching = this.#standby = undefined;
  }

  #stop(): void {
    this.#closeWatches();
    this.#alertTimer?.cancel();
    this.#alertTimer = undefined;
  }
}

/** Fires when the same job has been first for too long. */
class HeadTimer {
  readonly #runtime: Runtime;
  #head: string | undefined;
  #timer: Timer | undefined;

  constructor(runtime: Runtime) {
    this.#runtime = runtime;
  }

  /** Tracks the key of the first job, which is undefined if there is none. */
  track(key: string | undefined, timeoutMs: number, onTimeout: () => void): void {
    if (key === this.#head) return;
    this.cancel();
    this.#head = key;
    if (key !== undefined) this.#timer = this.#runtime.setTimer(timeoutMs, onTimeout);
  }

  cancel(): void {
    this.#timer?.cancel();
  }
}
