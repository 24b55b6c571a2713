import { controlIn, type Defaults, type Scope, StoredLimits } from '../limits/stored-limits.js';
import type { Change, Operation, Violation } from '../record.js';
import {
  type Absence,
  boundMs,
  type Disturbance,
  idleStallMs,
  isolationMs,
  lateTokensMs,
  reconnectMs,
  recoveryMs,
  suspectMs,
  type Timing,
} from './bounds.js';
import { CurrentLimits } from './current-limits.js';
import { Excuses } from './excuses.js';
import { mayStart, type QueueView, type ScopeView } from './may-start.js';
import { RateTickets } from './rate-tickets.js';
import { type StoredJob, StoredQueue } from './stored-queue.js';
import { isOrphan, Suspects } from './suspects.js';

/** What a worker reports. A poll is a worker with one slot that lasts for one call. */
export type WorkerEvent = { readonly queue: string; readonly worker: string } & (
  | { readonly what: 'working'; readonly slots: number; readonly keepsJobsMs: number }
  | { readonly what: 'handling' | 'handled'; readonly claims: readonly string[] }
  | { readonly what: 'stopping' | 'found nothing' }
);

/** What happens to a process. After `close`, it waits for its running handlers before it exits. */
export type ProcessEvent =
  | { readonly what: 'close' }
  | { readonly what: 'exit' }
  | { readonly what: Disturbance; readonly forMs: number };

export type ProgressEvent = { readonly at: number; readonly client: string } & (WorkerEvent | ProcessEvent);

export interface ProgressHistory extends Timing {
  readonly events: readonly ProgressEvent[];
  readonly changes: readonly Change[];
  readonly namespace: string;
  /** The wall-clock time of all processes at time 0. */
  readonly wallStart: number;
  readonly endedAt: number;
  /** Whether the queues have format 2. */
  readonly isListed?: boolean;
  /** The ids that were passed to `change`, and to `forceRelease`. */
  readonly changedIds: ReadonlySet<string>;
  readonly forcedIds: ReadonlySet<string>;
}

export interface CheckedQueue extends Defaults {
  readonly name: string;
  readonly maxCrashes: number;
}

interface Worker {
  readonly client: string;
  readonly keepsJobsMs: number;
  /** Whether the tickets of exited processes could exhaust the rate when the worker started. */
  readonly mayLackTokens: boolean;
  freeSlots: number;
  freeSince: number;
}

/** A period in which a job may start. */
interface Wait {
  readonly since: number;
  readonly excuses: Excuses;
}

/** The interval of checks between events, because jobs also become due without one. */
const tickMs = 10;

/** Identifies one delivery of a job. */
export function claimOf(id: string, token: number | bigint | undefined): string {
  return `${id} ${token}`;
}

/** Checks that no job of a queue waits while a worker is free. @returns the first violation of each rule */
export function checkProgress(history: ProgressHistory, queue: CheckedQueue): Violation[] {
  const prefix = prefixOf(history, queue);
  const steps = [
    ...history.events.filter((event) => !('queue' in event) || event.queue === queue.name),
    ...history.changes.filter(({ key }) => key.startsWith(prefix)),
  ].sort((a, b) => a.at - b.at);
  const checker = new ProgressChecker(history, queue);
  for (const [i, step] of steps.entries()) {
    const next = steps[i + 1] ?? { at: history.endedAt };
    if ('what' in step) checker.applyEvent(step);
    else checker.applyChange({ ...step, key: step.key.slice(prefix.length) });
    if ('revision' in step && 'revision' in next && step.revision === next.revision) continue;
    for (let now = step.at; now < next.at; now += tickMs) checker.check(now);
  }
  return [...checker.violations].map(([rule, what]) => ({ rule, what }));
}

/** Checks that no contended `replace` fails or starves. @returns the first violation */
export function checkReplacements(calls: readonly Operation[], timing: Timing): Violation[] {
  return calls
    .filter(({ call }) => call === 'debounce')
    .map((call) => ({ ...call, ms: Math.round(call.returnedAt - call.invokedAt) }))
    .filter(({ outcome, ms }) => outcome !== 'ok' || ms > boundMs(timing))
    .slice(0, 1)
    .map(({ id, error, ms }) => ({
      rule: 'progress',
      what: `${id} (replace): ${error ?? 'resolved'} after ${ms} ms`,
    }));
}

function prefixOf({ namespace }: ProgressHistory, { name }: CheckedQueue): string {
  return `${namespace}/queue/${name}/`;
}

class ProgressChecker {
  readonly violations = new Map<string, string>();
  readonly #history: ProgressHistory;
  readonly #queue: CheckedQueue;
  readonly #stored: StoredQueue;
  readonly #suspects: Suspects;
  readonly #workers = new Map<string, Worker>();
  /** The processes that have been candidates for the queue's maintenance, as every worker is. */
  readonly #members = new Set<string>();
  /** The claims whose handlers are running. */
  readonly #handling = new Set<string>();
  readonly #started = new Set<string>();
  readonly #limits: CurrentLimits;
  /** The jobs that were claimed since the latest check. */
  readonly #claimed: string[] = [];
  /** In format 2: the claims that exist, and the starts that they count as. */
  readonly #counted = new Map<
    string,
    { readonly id: string; readonly scopes: Scope[]; readonly at: number }
  >();
  #lastStartAt = 0;
  readonly #rateTickets = new RateTickets((client) => this.#isAbsent(client));
  #absences: { readonly client: string; readonly what: Absence; readonly until: number }[] = [];
  /** The process that holds each permit of `maxRunning` that a claim has moved to its session, by key. */
  readonly #permits = new Map<string, string>();
  #waits = new Map<string, Wait>();
  #recovery = { at: 0, from: 'no fault' };
  /** The time by which all processes have reconnected after the latest outage. */
  #reconnectedAt = 0;

  constructor(history: ProgressHistory, queue: CheckedQueue) {
    this.#history = history;
    this.#queue = queue;
    this.#stored = new StoredQueue(prefixOf(history, queue), history);
    const stored = new StoredLimits(history.changes, prefixOf(history, queue), queue);
    this.#limits = new CurrentLimits(stored, history);
    this.#suspects = new Suspects(queue.maxCrashes, history.forcedIds);
  }

  /** @param change has a key without the queue's prefix */
  applyChange(change: Change): void {
    this.#stored.apply(change);
    this.#limits.advanceTo(change.revision);
    this.#rateTickets.apply(change);
    if (controlIn(change.key) === 'limits' && change.type === 'put') this.#restartBufferedWaits();
    const claimed = change.version === 1 && /^active\/([^/]+)$/.exec(change.key)?.[1];
    if (claimed) this.#claimed.push(decodeURIComponent(claimed));
    // A canceled job can finish without starting. Its next run has the same id, but has not waited yet.
    const canceled = change.type === 'delete' && /^cancel\/([^/]+)$/.exec(change.key)?.[1];
    if (canceled) this.#waits.delete(decodeURIComponent(canceled));
    this.#permits.delete(change.key);
    if (!/^(keepers(?!\/sealed)|maintainers|permits)\//.test(change.key) || change.type !== 'put') return;
    const { holder } = JSON.parse(change.value) as { readonly holder: { readonly name: string } };
    if (change.key.startsWith('permits/')) {
      if (change.version > 1) this.#permits.set(change.key, holder.name);
      return;
    }
    if (this.#members.has(holder.name)) return;
    this.#members.add(holder.name);
    // A new process does not know of an outage, and may recover jobs before their workers have reconnected.
    for (const member of this.#members) this.#suspects.markDown(member, this.#reconnectedAt);
  }

  applyEvent(event: ProgressEvent): void {
    if ('worker' in event) return this.#applyToWorker(event);
    const { at, client, what } = event;
    if (what === 'close') return this.#rateTickets.markLeft(client);
    // A denied process cannot revoke its session, so its keys stay as they do after a crash.
    if (what === 'exit' && this.#isAbsent(client))
      return this.applyEvent({ at, client, what: 'crash', forMs: 0 });
    if (what === 'exit' || what === 'crash') {
      this.#rateTickets.markLeft(client);
      for (const [name, worker] of this.#workers) if (worker.client === client) this.#workers.delete(name);
      this.#absences = this.#absences.filter((absence) => absence.client !== client);
      if (at < this.#reconnectedAt) this.#suspects.markEndedInOutage(client);
    }
    if (what === 'exit') return this.#suspects.markDown(client, this.#reconnectedAt);
    const isAbsence = what === 'stall' || what === 'stall with thread' || what === 'denial';
    if (isAbsence) this.#absences.push({ client, what, until: at + event.forMs });
    const recoveredAt = this.#recover({ at, client, what }, isAbsence ? at : at + event.forMs);
    if (what === 'outage') {
      this.#reconnectedAt = at + event.forMs + reconnectMs;
      this.#suspects.recordOutage(this.#stored.unfinished);
    }
    if (what === 'crash' || what === 'stall') this.#suspects.markDown(client, recoveredAt + event.forMs);
  }

  /**
   * Suspends the usual bound for all workers, as the manual does after a failure in any process: even a producer
   * may have to fill a group's slot, and etcd's history does not name the writer of a job.
   *
   * @returns when the bound applies again
   */
  #recover({ at, client, what }: { at: number; client: string; what: Disturbance }, from: number): number {
    const recoveredAt = from + recoveryMs(what, this.#history);
    this.#limits.recordDisturbance(at, recoveredAt);
    if (recoveredAt > this.#recovery.at)
      this.#recovery = { at: recoveredAt, from: `${what} (${client}) at ${Math.round(at)} ms` };
    return recoveredAt;
  }

  check(now: number): void {
    for (const id of this.#claimed.splice(0)) {
      const group = this.#stored.unfinished.get(id)?.group;
      if (group !== undefined) this.#limits.recordStart(group, now);
    }
    if (this.#history.isListed) this.#countClaims(now);
    // Without a successor, a process that returns has yet to catch up on its roles.
    for (const { client, until } of this.#absences)
      if (until < now) this.#recover({ at: now, client, what: 'stall' }, now);
    this.#absences = this.#absences.filter(({ until }) => now <= until);
    for (const worker of this.#workers.values()) if (this.#isAbsent(worker.client)) worker.freeSince = now;
    this.#trackSuspects(now);
    this.#trackWaits(now);
    const [free] = this.#freeWorkers();
    if (!free) return;
    const [name, { freeSince }] = free;
    for (const [id, { since, excuses }] of this.#waits) {
      const from = Math.max(since, freeSince, this.#lastStartAt);
      if (now > this.#deadline(from, excuses))
        this.#report('progress', id, `${name} was free from ${Math.round(from)} to ${Math.round(now)} ms`);
    }
  }

  /** In format 2, all rates count claims. A job whose worker settles it before it has started is refunded. */
  #countClaims(now: number): void {
    const { unfinished } = this.#stored;
    for (const [claim, { id, scopes, at }] of this.#counted) {
      const job = unfinished.get(id);
      if (claimOf(id, job?.token) === claim) continue;
      this.#counted.delete(claim);
      if (this.#started.has(claim) || (job && isOrphan(job))) continue;
      for (const scope of scopes) this.#limits.refundStart(scope, at);
    }
    for (const [id, { token, group }] of unfinished) {
      if (token === undefined || this.#counted.has(claimOf(id, token))) continue;
      const scopes = [...new Set([undefined, group])];
      this.#counted.set(claimOf(id, token), { id, scopes, at: now });
      for (const scope of scopes) this.#limits.recordStart(scope, now);
    }
  }

  /** A poll may miss a job that is on its way to the ready lanes, or to another worker. */
  #checkEmptyPoll(name: string, calledAt: number): void {
    if (this.#freeWorkers().length > 1 || this.#lastStartAt > calledAt) return;
    for (const [id, { since, excuses }] of this.#waits) {
      const isClaimed = this.#stored.unfinished.get(id)?.token !== undefined;
      if (!isClaimed && calledAt > this.#deadline(since, excuses))
        this.#report('poll', id, `${name} found nothing at ${Math.round(calledAt)} ms`);
    }
  }

  /** Workers return the jobs that they have claimed in advance when the queue's limits change. */
  #restartBufferedWaits(): void {
    for (const [id, job] of this.#stored.unfinished)
      if (this.#workersOf(job).some(({ keepsJobsMs }) => keepsJobsMs > 0)) this.#waits.delete(id);
  }

  #deadline(from: number, excuses: Excuses): number {
    const start = Math.max(from, this.#recovery.at);
    return start + boundMs(this.#history) + excuses.msSince(start);
  }

  /** A job that is stored as running also waits: for its handler, its settlement or its recovery. */
  #trackWaits(now: number): void {
    const { unfinished, completed } = this.#stored;
    const queueLimits = this.#withoutAbsentPermits(this.#limits.of(undefined));
    const view: QueueView = {
      unfinished,
      completed,
      limitsOf: (scope) => (scope === undefined ? queueLimits : this.#limits.of(scope)),
      reservedTokens: [...unfinished].filter(
        ([id, { token }]) => token && !this.#history.isListed && !this.#started.has(claimOf(id, token)),
      ).length,
    };
    const waits = new Map<string, Wait>();
    for (const [id, job] of unfinished) {
      if (this.#handling.has(claimOf(id, job.token))) continue;
      if (this.#isKeptByAbsent(job)) continue;
      if (!mayStart(job, view, this.#history.wallStart + now)) continue;
      const wait = this.#waits.get(id) ?? { since: now, excuses: new Excuses() };
      for (const [cause, maxMs] of this.#exceptionsFor(id, job))
        wait.excuses.add(cause, maxMs, { from: now, to: now + tickMs });
      waits.set(id, wait);
    }
    this.#waits = waits;
  }

  /** An absent process also keeps a permit whose job has just finished, or went to another worker. */
  #withoutAbsentPermits(limits: ScopeView): ScopeView {
    if (this.#absences.length === 0) return limits;
    const permits = [...this.#permits.values()].filter((holder) => this.#isAbsent(holder));
    const jobs = [...this.#stored.unfinished.values()].filter((job) => this.#isKeptByAbsent(job));
    return { ...limits, concurrency: limits.concurrency - Math.max(0, permits.length - jobs.length) };
  }

  #isKeptByAbsent({ token, holder = '' }: StoredJob): boolean {
    return token !== undefined && this.#isAbsent(holder);
  }

  #isAbsent(client: string): boolean {
    return this.#absences.some((absence) => absence.client === client);
  }

  /** Yields each cause that may delay a job at the moment, and the longest delay that it explains. */
  *#exceptionsFor(id: string, job: StoredJob): Generator<[cause: string, maxMs: number]> {
    for (const { client, what } of this.#absences) {
      // Without the thread, a stalled process loses its session within the recovery time.
      if (what === 'stall' || !this.#members.has(client)) continue;
      yield [`idle ${client}`, idleStallMs];
      // A process notices its denial only when it has to move this job.
      if (what === 'denial') yield [`denied ${client}`, recoveryMs(what, this.#history)];
    }
    if (this.#suspects.has(id, job)) yield ['suspect', suspectMs];
    // A job that one process returns from its prefetch buffer may then wait for another's batch to fill.
    for (const { client, keepsJobsMs } of this.#workersOf(job))
      yield [`claimed in advance by ${client}`, keepsJobsMs];
    const limits = this.#limits.of(undefined);
    const owner = this.#rateTickets.blockingOwner(limits);
    const lostMs = owner === 'running' ? 0 : this.#rateTickets.lostMs;
    if (owner) yield [`tokens of ${owner} processes`, lateTokensMs(limits.rate, owner) + lostMs];
    // A worker measures the new period from when it first sees such a ticket.
    if (this.#rateTickets.isBlockedByEarlierRate(limits))
      yield ['tokens of an earlier rate', limits.rate?.perMs ?? 0];
  }

  /** The workers of a process that runs a suspect are not free. */
  #trackSuspects(now: number): void {
    for (const [id, job] of this.#stored.unfinished) {
      if (job.state !== 'running') continue;
      this.#suspects.observe(id, job, now);
      const isIsolated = this.#history.wallStart + now < (job.since ?? 0) + isolationMs;
      if (isIsolated && !isOrphan(job) && this.#suspects.has(id, job))
        for (const worker of this.#workersOf(job)) worker.freeSince = now;
    }
  }

  #applyToWorker(event: ProgressEvent & WorkerEvent): void {
    const { at, client, worker: name } = event;
    const worker = this.#workers.get(name);
    switch (event.what) {
      case 'working':
        this.#workers.set(name, {
          client,
          keepsJobsMs: event.keepsJobsMs,
          mayLackTokens: this.#rateTickets.observe(
            client,
            this.#limits.of(undefined),
            this.#history.wallStart + at,
          ),
          freeSlots: event.slots,
          freeSince: at,
        });
        break;
      case 'handling':
        for (const claim of event.claims) {
          this.#handling.add(claim);
          this.#started.add(claim);
          if (!this.#history.isListed) this.#limits.recordStart(undefined, at);
        }
        this.#lastStartAt = at;
        if (worker) worker.freeSlots--;
        break;
      case 'handled':
        for (const claim of event.claims) this.#handling.delete(claim);
        if (worker && ++worker.freeSlots === 1) worker.freeSince = at;
        break;
      case 'found nothing':
        if (worker && !worker.mayLackTokens) this.#checkEmptyPoll(name, worker.freeSince);
        break;
      case 'stopping':
        this.#workers.delete(name);
    }
  }

  #workersOf({ holder }: StoredJob): Worker[] {
    return [...this.#workers.values()].filter(({ client }) => client === holder);
  }

  /** Returns the workers with a free slot, longest free first. */
  #freeWorkers(): [string, Worker][] {
    return [...this.#workers]
      .filter(([, { freeSlots }]) => freeSlots > 0)
      .sort(([, a], [, b]) => a.freeSince - b.freeSince);
  }

  #report(rule: string, id: string, what: string): void {
    if (this.violations.has(rule)) return;
    const { state, crashes } = this.#stored.unfinished.get(id)!;
    const job = `${state} job ${id} with ${crashes} crashes`;
    const queue = JSON.stringify(this.#queue);
    this.violations.set(rule, `${job} could start, and ${what}, after ${this.#recovery.from}; ${queue}`);
  }
}
