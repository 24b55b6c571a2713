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
import { idIn } from '../model/lane.js';
import { FirstJobs, maxFirstJobs } from './first-jobs.js';
import type { QueueLayout } from '../model/keys.js';
import { recordIn } from '../model/records.js';
import type { Search, WaitingJob } from '../model/search.js';

/** How long a job may be the first before any worker may take it: the one whose turn it is may be stuck. */
const headTimeoutMs = 250;

/** The jobs that a worker may try to claim, in order, and what has to hold for that. */
export interface Candidates {
  readonly jobs: readonly WaitingJob[];
  /** How many processes wait for them, this one included. */
  readonly workers: number;
  /** The first one lay there for so long that those whose turn it was may be stuck. */
  readonly isLate: boolean;
  readonly if: readonly Compare[];
}

/**
 * A worker that waits for a job. All waiting workers stand in a line, and the i-th worker reacts to the i-th job, so they do
 * not all try to claim the same one. A worker that is not the first claims its job only if all jobs before it are taken: a
 * stuck worker delays the others for a moment, but the order is kept.
 */
export class WaitingWorker implements Resyncable {
  readonly session: Session;
  readonly #connection: ClientContext;
  readonly #layout: QueueLayout;
  readonly #search: Search;
  readonly #ticket: Ticket;
  readonly #line: Line;
  readonly #jobs = new FirstJobs();
  /** The line of workers, as last seen. */
  #workers: LineState | undefined;
  #buffered: (readonly [revision: bigint, events: readonly StoreEvent[]])[] = [];
  /** `#jobs` contains all changes up to this revision; undefined while the jobs are being read. */
  #syncedTo: bigint | undefined;
  #watch: Watch | undefined;
  #link: Link<Resyncable> | undefined;
  /** Aborts when it has left the line. */
  readonly #closed = new AbortController();
  #onChange: () => void = () => {};
  #onWoken: () => void = () => {};
  #onFailure: (error: unknown) => void = () => {};

  /** Takes a place in the line. One round trip. */
  static async join(
    connection: ClientContext,
    layout: QueueLayout,
    search: Search,
    session: Session,
    signal: AbortSignal,
  ): Promise<WaitingWorker> {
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
    return new WaitingWorker(connection, layout, search, line, ticket);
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

  /** Leaves the line when a job is claimed: part of the same transaction. */
  opsToLeave(): readonly RemoveOp[] {
    return [remove(this.#ticket.key)];
  }

  /** To be called when that transaction is done, and the ticket with it gone. */
  hasLeft(): void {
    this.session.messages.end(this.#ticket.key);
    this.#close();
  }

  /** Leaves the line without a job. Never rejects. */
  async leave(): Promise<void> {
    this.#close();
    await leaveLine(this.#ticket);
  }

  /** Makes `nextCandidates` resolve with undefined. */
  wake(): void {
    this.#onWoken();
  }

  /**
   * Resolves when it is this worker's turn to claim a job, with the jobs to try; with undefined after `wake`. While nothing
   * happens, nothing is sent but a look now and then, which all who wait share.
   *
   * @throws the signal's reason; SessionLostError; ConflictError if somebody removed its ticket
   */
  async nextCandidates(signal: AbortSignal): Promise<Candidates | undefined> {
    const { idleViews } = this.#connection;
    const [spot] = this.#ticket.entries;
    if (!spot) throw new TypeError('the worker has no position in the wait queue');
    const headTimer = new HeadTimer(this.#connection.runtime);
    try {
      return await withOwnSignal(signal, async (over) => {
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
        const follow = idleViews.view(this.#line).until(
          spot.taken,
          (state) => {
            this.#workers = state;
            this.#onChange();
            return !this.#isInLine(state);
          },
          over,
        );
        const gone = follow.then(() => this.#ticket.explainGone(over));
        return raceSignal(raceSignal(Promise.race([decided, gone]), over), this.session.signal);
      });
    } finally {
      headTimer.end();
      this.#onChange = this.#onWoken = this.#onFailure = () => {};
    }
  }

  /** Some etcd versions lose events (3.4.23 around compactions). */
  resyncRead(): ResyncRead {
    const watch = this.#watch;
    const reads = this.#search.readsOfAny();
    return {
      reads,
      keyCount: reads.length,
      onResult: (_revision, results) => {
        const isMissed = this.#jobs.all.length === 0 && this.#search.showsAny(results);
        if (isMissed && watch && watch === this.#watch) void this.#reload(watch);
      },
    };
  }

  #isInLine({ revision, tickets }: LineState): boolean {
    const { key, createRevision } = this.#ticket;
    return revision < createRevision || positionOf(tickets, key, createRevision) >= 0;
  }

  /** The jobs that may be taken, as far as they are known: none while the queue is paused. */
  get #available(): readonly WaitingJob[] {
    if (this.#syncedTo === undefined || !this.#workers) return [];
    return isPaused(this.#workers.settings, this.#layout) ? [] : this.#jobs.all;
  }

  get #place(): number {
    const { key, createRevision } = this.#ticket;
    return Math.max(0, positionOf(this.#workers?.tickets ?? [], key, createRevision));
  }

  #candidates(isLate: boolean): Candidates | undefined {
    const jobs = this.#available;
    const place = isLate ? 0 : this.#place;
    const mine = jobs[place];
    if (!mine) return undefined;
    const workers = this.#workers?.tickets.length ?? 1;
    return place === 0
      ? { jobs, workers, isLate, if: [] }
      : { jobs: [mine], workers, isLate, if: this.#search.isFirst(mine, this.#syncedTo) };
  }

  /** Others have taken so many of the known jobs that the one of this worker may be beyond them: reads again. */
  #reloadIfShort(): void {
    if (this.#syncedTo === undefined || !this.#watch || !this.#jobs.isTruncated) return;
    if (this.#jobs.all.length < Math.min(this.#place + 1, maxFirstJobs / 2)) void this.#reload(this.#watch);
  }

  /**
   * Watches from now on: etcd serves a watch late that begins at the current revision or before. The jobs that are there
   * already are read as soon as the watch has begun.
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
        // Compacted, for example: the next watch begins from now on again.
        ended: (error) => this.#failed(watch, error),
      },
    );
    return watch;
  }

  /** Reads the first jobs; events up to the revision of the read are skipped. Never rejects. */
  async #reload(watch: Watch): Promise<void> {
    this.#syncedTo = undefined;
    try {
      const limit = Math.min(maxFirstJobs, this.#place + 16);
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
      this.#failed(watch, error); // a newer version of this library has put a job
    }
  }

  #applyEvent({ type, kv }: StoreEvent): void {
    const key = toText(kv.key);
    if (type === 'delete') return this.#jobs.remove(key);
    const { ready } = this.#layout;
    const lane = ready.lane(Number(key.slice(ready.prefix.length, ready.prefix.length + 1)));
    this.#search.wasToldOf(lane);
    this.#jobs.put({ id: idIn(key), lane, key, modRevision: kv.modRevision, record: recordIn(kv) });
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

/** Fires when the same job has been the first for too long. */
class HeadTimer {
  readonly #runtime: Runtime;
  #head: string | undefined;
  #timer: Timer | undefined;

  constructor(runtime: Runtime) {
    this.#runtime = runtime;
  }

  /** @param key of the first job; undefined: there is none */
  track(key: string | undefined, onTimeout: () => void): void {
    if (key === this.#head) return;
    this.end();
    this.#head = key;
    if (key !== undefined) this.#timer = this.#runtime.setTimer(headTimeoutMs, onTimeout);
  }

  end(): void {
    this.#timer?.cancel();
  }
}

/** @param settings the keys beside the tickets of the workers */
function isPaused(settings: LineState['settings'], { paused }: QueueLayout): boolean {
  return settings.some(({ key }) => toText(key) === paused);
}

/** A ticket for a place in the line, without conditions on the others. */
const workerSpec = ticketSpec(noOlderTicket);
