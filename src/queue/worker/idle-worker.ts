import { toText } from '../../base/bytes.js';
import type { Link } from '../../base/linked-list.js';
import type { Runtime, Timer } from '../../base/runtime.js';
import { raceSignal, withOwnSignal } from '../../base/wait.js';
import type { ClientContext } from '../../hold/client-context.js';
import { ticketSpec } from '../../line/ticket-spec.js';
import { leaveLine } from '../../line/remove-ticket.js';
import { Line, type LineState, positionOf } from '../../line/line.js';
import { noOlderTicket } from '../../line/rules.js';
import type { Session } from '../../session/session.js';
import type { ResyncRead, Resyncable } from '../../line/resync.js';
import { takeTicket } from '../../line/take.js';
import type { Ticket } from '../../line/ticket.js';
import { type Compare, prefix, remove, type RemoveOp } from '../../store/model/operations.js';
import type { StoreEvent } from '../../store/model/results.js';
import type { Watch } from '../../store/watch/watch.js';
import type { QueueContext } from '../model/context.js';
import { FirstJobs, maxFirstJobs } from './first-jobs.js';
import type { QueueLayout } from '../model/keys.js';
import type { Search, WaitingJob } from '../model/search.js';

/**
 * How long a job may stay first before any worker may claim it. The worker whose turn it is may be stalled.
 */
const headTimeoutMs = 250;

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
 */
export class IdleWorker implements Resyncable {
  readonly session: Session;
  readonly #connection: ClientContext;
  readonly #layout: QueueLayout;
  readonly #search: Search;
  readonly #ticket: Ticket;
  readonly #line: Line;
  readonly #jobs = new FirstJobs();
  /** The latest known state of the wait queue. */
  #workers: LineState | undefined;
  #buffered: (readonly [revision: bigint, events: readonly StoreEvent[]])[] = [];
  /** The revision up to which `#jobs` is current, or undefined while the jobs are being read. */
  #syncedTo: bigint | undefined;
  #watch: Watch | undefined;
  #link: Link<Resyncable> | undefined;
  /** Aborts when this worker leaves the wait queue. */
  readonly #closed = new AbortController();
  #onChange: () => void = () => {};
  #onWoken: () => void = () => {};
  #onFailure: (error: unknown) => void = () => {};

  /** Joins the wait queue. Costs one round trip. */
  static async join(
    { connection, layout }: QueueContext,
    search: Search,
    session: Session,
    signal: AbortSignal,
  ): Promise<IdleWorker> {
    const line = new Line({
      prefix: layout.workers,
      ticketPrefix: layout.waiting,
      title: layout.title,
    });
    const request = {
      session,
      lines: [line],
      title: `worker of ${layout.title}`,
      spec: workerSpec,
      views: connection.idleViews,
    };
    const ticket = await takeTicket(request, { signal });
    return new IdleWorker(connection, layout, search, line, ticket);
  }

  private constructor(
    connection: ClientContext,
    layout: QueueLayout,
    search: Search,
    line: Line,
    ticket: Ticket,
  ) {
    this.session = ticket.session;
    this.#connection = connection;
    this.#layout = layout;
    this.#search = search;
    this.#line = line;
    this.#ticket = ticket;
  }

  /** Returns the operations with which a successful claim leaves the wait queue. */
  opsToLeave(): readonly RemoveOp[] {
    return [remove(this.#ticket.key)];
  }

  /** Cleans up after a claim has removed the ticket. */
  hasLeft(): void {
    this.session.messages.end(this.#ticket.key);
    this.#close();
  }

  /** Leaves the wait queue without a job. Never rejects. */
  async leave(): Promise<void> {
    this.#close();
    await leaveLine(this.#ticket);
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
    const { idleViews } = this.#connection;
    const [entry] = this.#ticket.entries;
    if (!entry) throw new TypeError('the worker has no position in the wait queue');
    const headTimer = new HeadTimer(this.#connection.runtime);
    try {
      return await withOwnSignal(signal, async (ended) => {
        const decided = new Promise<Candidates | undefined>((resolve, reject) => {
          const decide = (isLate: boolean): void => {
            const turn = this.#candidates(isLate);
            if (turn) return resolve(turn);
            this.#reloadIfShort();
            headTimer.track(this.#available[0]?.key, () => decide(true));
          };
          this.#onChange = () => decide(false);
          this.#onWoken = () => resolve(undefined);
          this.#onFailure = reject;
        });
        this.#watch ??= this.#openWatch();
        const removed = idleViews.view(this.#line).until(
          entry.taken,
          (state) => {
            this.#workers = state;
            this.#onChange();
            return !this.#isQueued(state);
          },
          ended,
        );
        const gone = removed.then(() => this.#ticket.explainGone(ended));
        return raceSignal(raceSignal(Promise.race([decided, gone]), ended), this.session.signal);
      });
    } finally {
      headTimer.cancel();
      this.#onChange = this.#onWoken = this.#onFailure = () => {};
    }
  }

  /** Checks for a missed job, because some etcd versions drop watch events (3.4.23 during compaction). */
  resyncRead(): ResyncRead {
    const watch = this.#watch;
    const reads = this.#search.probeReads();
    return {
      reads,
      keyCount: reads.length,
      onResult: (_revision, results) => {
        const isMissed = this.#jobs.all.length === 0 && this.#search.mayHaveJobs(results);
        if (isMissed && watch && watch === this.#watch) void this.#reload(watch);
      },
    };
  }

  #isQueued({ revision, tickets }: LineState): boolean {
    const { key, createRevision } = this.#ticket;
    return revision < createRevision || positionOf(tickets, key, createRevision) >= 0;
  }

  /** The known jobs that can be claimed. There are none while the queue is paused. */
  get #available(): readonly WaitingJob[] {
    if (this.#syncedTo === undefined || !this.#workers) return [];
    return isPaused(this.#workers.settings, this.#layout) ? [] : this.#jobs.all;
  }

  get #position(): number {
    const { key, createRevision } = this.#ticket;
    return Math.max(0, positionOf(this.#workers?.tickets ?? [], key, createRevision));
  }

  #candidates(isLate: boolean): Candidates | undefined {
    const jobs = this.#available;
    const position = isLate ? 0 : this.#position;
    const mine = jobs[position];
    if (!mine) return undefined;
    const workers = this.#workers?.tickets.length ?? 1;
    return position === 0
      ? { jobs, workers, isLate, if: [] }
      : { jobs: [mine], workers, isLate, if: this.#search.isFirst(mine, this.#syncedTo) };
  }

  /** Reloads if so many known jobs were claimed that this worker's job may lie beyond the remaining ones. */
  #reloadIfShort(): void {
    if (this.#syncedTo === undefined || !this.#watch || !this.#jobs.isTruncated) return;
    if (this.#jobs.all.length < Math.min(this.#position + 1, maxFirstJobs / 2))
      void this.#reload(this.#watch);
  }

  /**
   * Watches from the next revision, because etcd is slow to serve a watch that starts earlier. Existing jobs
   * are read once the watch is established.
   */
  #openWatch(): Watch {
    this.#syncedTo = undefined;
    this.#buffered = [];
    const watch: Watch = this.#connection.store.listen(
      prefix(this.#layout.ready.prefix),
      {},
      {
        created: () => void this.#reload(watch),
        events: (revision, events) => {
          this.#buffered.push([revision, events]);
          this.#apply(watch);
        },
        // After a compaction, for example, the next watch starts at the current revision again.
        ended: (error) => this.#failed(watch, error),
      },
    );
    return watch;
  }

  /** Reads the first jobs, and skips the events up to the revision of that read. Never rejects. */
  async #reload(watch: Watch): Promise<void> {
    this.#syncedTo = undefined;
    try {
      const limit = Math.min(maxFirstJobs, this.#position + 16);
      const { revision, jobs } = await this.#search.first(limit, this.#closed.signal);
      if (this.#watch !== watch) return;
      this.#jobs.reset(jobs, limit);
      this.#syncedTo = revision;
      this.#link ??= this.#connection.idleViews.resync.add(this);
      this.#onChange();
      this.#apply(watch);
    } catch (error) {
      this.#failed(watch, error);
    }
  }

  #apply(watch: Watch): void {
    if (this.#syncedTo === undefined) return;
    try {
      for (const [revision, events] of this.#buffered.splice(0)) {
        if (revision <= this.#syncedTo) continue;
        this.#syncedTo = revision;
        for (const event of events) this.#applyEvent(event);
      }
      this.#onChange();
    } catch (error) {
      this.#failed(watch, error); // a newer version of Conclave enqueued a job
    }
  }

  #applyEvent({ type, kv }: StoreEvent): void {
    if (type === 'delete') this.#jobs.remove(toText(kv.key));
    else this.#jobs.put(this.#search.observe(kv));
  }

  #failed(watch: Watch, error: unknown): void {
    if (this.#watch !== watch) return;
    this.#stopWatching();
    this.#onFailure(error);
  }

  #stopWatching(): void {
    if (this.#link) this.#connection.idleViews.resync.remove(this.#link);
    this.#link = undefined;
    this.#watch?.cancel();
    this.#watch = undefined;
  }

  #close(): void {
    this.#stopWatching();
    this.#closed.abort();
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
  track(key: string | undefined, onTimeout: () => void): void {
    if (key === this.#head) return;
    this.cancel();
    this.#head = key;
    if (key !== undefined) this.#timer = this.#runtime.setTimer(headTimeoutMs, onTimeout);
  }

  cancel(): void {
    this.#timer?.cancel();
  }
}

/** Checks the keys next to the workers' tickets for the pause marker. */
function isPaused(settings: LineState['settings'], { paused }: QueueLayout): boolean {
  return settings.some(({ key }) => toText(key) === paused);
}

/** The ticket only marks a position, and is never admitted. */
const workerSpec = ticketSpec(noOlderTicket);
