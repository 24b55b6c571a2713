import { Conclave, get, isConclaveError, type Hold } from '../../../src/index.js';
import type { Peer, World } from '../../../src/testing/index.js';
import type { Random } from '../../../src/testing/random.js';
import type { Change, Entry } from '../history/record.js';
import { checkLeaseDeadline } from './check-lease.js';
import type { LeaseExcuses } from './lease-excuses.js';
import type { Plan } from './plan.js';
import { ProcessRuntime } from './process-runtime.js';
import { checkStallLimit } from './check-stalls.js';
import { HistoryWriter } from '../workload/history-writer.js';
import type { WorkloadContext, Workload } from '../workload/workload.js';

export interface ClientParts {
  readonly world: World;
  readonly workload: Workload;
  readonly name: string;
  readonly random: Random;
  readonly seed: number;
  readonly keepRecent: number | undefined;
  readonly keysPerLease: number | undefined;
  readonly ttlMs: number;
  readonly clockRate: number;
  readonly scheduling: Plan['scheduling'];
  /** Returns whether the client may block its event loop, which counts as a fault. */
  readonly mayCompute: () => boolean;
  readonly leaseExcuses: LeaseExcuses;
  /**
   * Whether the client checks its holds during a stall. Otherwise messages from its keep-alive thread wait
   * until the stall ends.
   */
  readonly checksDuringStalls: boolean;
  /** Aborts at the end of the run. The client then starts no new work. */
  readonly stopping: AbortSignal;
  /** Returns the time for recorded entries, never the same value twice. */
  readonly now: () => number;
  readonly write: (entry: Entry) => void;
  readonly report: (rule: string, what: string) => void;
}

/** How the ticket of a hold was deleted. */
interface Departure {
  readonly revision: number;
  /**
   * Whether the ticket was deleted with its session while the process was running, so the process must have
   * known.
   */
  readonly wasExpected: boolean;
}

/** The calls that release their hold, or that mark the end of the work under it. */
const releasingCalls: ReadonlySet<string> = new Set(['release', 'resign', 'downgrade', 'ack', 'nack', 'end']);

/**
 * How long an early revoke excuses two holders: the time that the client needs to receive the watch event.
 */
const excuseMs = 1_500;

/** A process that runs the rounds of a workload in a World. */
export class SimulatedClient {
  readonly peer: Peer;
  /** The number of rounds that completed successfully. */
  rounds = 0;
  /** Resolves when the client has stopped. Never resolves if it crashes. */
  readonly ended: Promise<void>;
  readonly #parts: ClientParts;
  readonly #conclave: Conclave;
  readonly #runtime: ProcessRuntime;
  #isComputing = false;
  readonly #claims = new Map<string, Hold>();
  /** The holds whose tickets were deleted and that have not been checked yet. */
  readonly #gone = new Map<Hold, Departure>();
  /** The holds that are being released. The result of that call reports a loss. */
  readonly #ending = new WeakSet<Hold>();
  #revokedEarlyAt = -Infinity;
  /** The current stall, during which only the keep-alive thread runs. */
  #stall: { readonly since: number; readonly timer: unknown } | undefined;
  /** The Raft term when the latest call started. */
  #termBefore = 0n;
  /** The value of `#knownTerm` at the latest grant. */
  #termAtGrant: bigint | undefined;
  #writer: HistoryWriter | undefined;

  constructor(parts: ClientParts) {
    const { world, name, ttlMs, clockRate, keysPerLease } = parts;
    this.#parts = parts;
    const { maxStallMs } = parts.workload;
    this.peer = world.peer({ name, clockRate, hasThread: maxStallMs !== undefined });
    const { runtime, transport, thread } = this.peer;
    this.#runtime = new ProcessRuntime(runtime, parts.random.split(0));
    this.#conclave = Conclave.over(transport, {
      runtime: parts.scheduling === 'immediate' ? runtime : this.#runtime,
      sessionTtlMs: ttlMs,
      dialTimeoutMs: 2_000,
      holder: name,
      process: { host: name, pid: 1 },
      ...(maxStallMs !== undefined && { keepAlive: 'thread', maxStallMs }),
      ...(keysPerLease !== undefined && { keysPerLease }),
      startThread: thread?.start.bind(thread),
    });
    world.onProbe('hold.granted', () => (this.#termAtGrant = this.#knownTerm), { client: this.peer });
    this.ended = this.#work();
  }

  /** Whether the client is stalled until the World reaches the end of its computation. */
  get isComputing(): boolean {
    return this.#isComputing;
  }

  resumeIfComputed(): void {
    if (!this.#isComputing || this.#runtime.aheadMs > 0) return;
    this.#isComputing = false;
    this.#parts.world.resume(this.peer);
  }

  #compute(ms: number): void {
    const { world, mayCompute } = this.#parts;
    // A fault that has paused the process would resume it too early.
    if (!mayCompute() || (this.peer.activity !== 'running' && !this.#isComputing)) return;
    // With a thread, the machine can be suspended during a stall, and the computation would never end.
    if (this.peer.thread && this.#parts.leaseExcuses.isEverSuspended) return;
    this.#isComputing = true;
    this.#runtime.compute(ms);
    world.stall(this.peer);
  }

  /** Records that the client's leases end early, so its view of its holds may briefly be wrong. */
  onEarlyRevoke(): void {
    this.#revokedEarlyAt = this.#parts.world.now();
  }

  /** A restore ends the leases that its snapshot lacks, and may revive the tickets that were gone. */
  onRestore(): void {
    this.peer.isDisturbed = true;
    this.onEarlyRevoke();
    this.#gone.clear();
  }

  /**
   * Checks two invariants after a change in etcd.
   *
   * - S1: a hold that reports being held has its ticket in etcd. A paused client is checked as soon as it
   *   resumes.
   * - S4: a holder is notified of a loss before its lease can expire.
   */
  onChange({ key, type, revision }: Change, transaction: readonly Change[]): void {
    const hold = this.#claims.get(key);
    if (hold && type === 'delete') {
      this.#claims.delete(key);
      // A ticket that is replaced in the same transaction belongs to a reader that upgraded to a writer.
      const isNext = (each: Change): boolean => each.type === 'put' && each.revision === revision;
      if (!transaction.some((each) => isNext(each) && ownerOf(each.key) === ownerOf(key)))
        this.#gone.set(hold, { revision, wasExpected: this.#isOnTime && hasEnded(transaction) });
    }
    this.recheck();
  }

  /** Checks S1 and S4 for all holds whose tickets were deleted. */
  recheck(): void {
    if (this.#gone.size === 0) return;
    if (this.#canCheck) return this.#checkDeletedTickets();
    // The process has stopped before it had to notice an early revoke, so its timers will be late.
    for (const [hold, gone] of this.#gone) this.#gone.set(hold, { ...gone, wasExpected: false });
  }

  /**
   * Returns whether the client may have just learned of a new etcd leader. In a World without latency, a response
   * can arrive between the promises that return a hold or deliver a job. On a real network it arrives afterwards.
   */
  #mayHaveJustLearned(hold: Hold): boolean {
    if (this.#termAtGrant !== this.#knownTerm) return true;
    return 'attempt' in hold && this.#termBefore !== this.#parts.world.engine.raftTerm;
  }

  /** The latest Raft term that the client has seen. */
  get #knownTerm(): bigint {
    return this.#conclave.store.context.highWater.latest.raftTerm;
  }

  get #isStalled(): boolean {
    return this.peer.activity === 'paused' && this.peer.thread?.runtime.activity === 'running';
  }

  get #canCheck(): boolean {
    return this.peer.activity === 'running' || (this.#isStalled && this.#parts.checksDuringStalls);
  }

  get #isOnTime(): boolean {
    const { world, leaseExcuses } = this.#parts;
    return !leaseExcuses.mayHaveLateTimers(world.now()) && this.peer.activity === 'running';
  }

  /**
   * The ticket may have been deleted before the grant arrived. In that case the hold must not report being
   * held.
   */
  #expectTicket(hold: Hold): void {
    const { engine, revision } = this.#parts.world;
    const exists = engine.execute('get', get(hold.key, { countOnly: true })).count > 0;
    if (exists) return;
    this.#gone.set(hold, { revision: Number(revision), wasExpected: false });
    this.#checkDeletedTickets();
  }

  #checkDeletedTickets(): void {
    const { world, ttlMs, report, name } = this.#parts;
    // Defer the check until the early revoke is no longer an excuse.
    if (world.now() < this.#revokedEarlyAt + ttlMs + excuseMs) return;
    for (const [hold, { revision, wasExpected }] of this.#gone) {
      const what = `${hold.key} (token ${hold.fencingToken}), gone by revision ${revision}`;
      if (wasExpected && !hold.signal.aborted && !this.#ending.has(hold))
        report('S4', `${name} was not notified of the loss of ${what}`);
      if (hold.isHeld()) report('S1', `${name} holds ${what}`);
    }
    this.#gone.clear();
  }

  /** Checks S3, which must hold regardless of which responses the client received and when. */
  checkLease(): void {
    const { world, clockRate, leaseExcuses, report } = this.#parts;
    if (leaseExcuses.mayBeMisled(world.now())) return;
    if (this.peer.thread && !this.#canCheck) return; // the check would process the thread's messages on the client's behalf
    const problem = checkLeaseDeadline(world, this.peer, this.#conclave, clockRate);
    if (problem !== undefined) report('S3', problem);
  }

  checkStall(): void {
    const { world, workload, report } = this.#parts;
    if (!this.#isStalled) return void (this.#stall = undefined);
    // If a different timer is first, the event loop ran between two stalls.
    const [timer] = this.peer.runtime.pendingTimers;
    if (!this.#stall || this.#stall.timer !== timer) this.#stall = { since: world.now(), timer };
    const problem = checkStallLimit(this.peer, this.#stall.since, workload.maxStallMs ?? 0);
    if (problem !== undefined) report('T2', problem);
  }

  /** Runs the workload's final step, which one client performs after all clients have stopped. */
  async finish(): Promise<void> {
    const { signal } = new AbortController();
    await this.#parts.workload.finish?.(this.#context(signal));
  }

  close(): Promise<void> {
    return this.#conclave.close();
  }

  async #work(): Promise<void> {
    const { workload, stopping, random, report } = this.#parts;
    const context = this.#context(stopping);
    while (!stopping.aborted) {
      try {
        await workload.runRound(context);
        this.rounds++;
      } catch (error) {
        if (!isConclaveError(error) && error !== stopping.reason) report('error', describe(error));
      }
      await context.pause(random.between(0, 600));
    }
  }

  #context(signal: AbortSignal): WorkloadContext {
    const { name, random, seed, keepRecent, now, write } = this.#parts;
    const writer = (this.#writer ??= new HistoryWriter(name, {
      now,
      write: (entry) => {
        if (this.peer.activity !== 'crashed') write(entry); // a crashed process cannot observe the end of the run
      },
    }));
    return {
      name,
      conclave: this.#conclave,
      random,
      seed,
      keepRecent,
      signal,
      pause: (ms) => this.#pause(ms, signal),
      compute: (ms) => this.#compute(ms),
      call: (call, on, input, ...rest) => {
        this.#termBefore = this.#parts.world.engine.raftTerm;
        const markEnding = (): void => {
          for (const hold of [...this.#claims.values(), ...this.#gone.keys()])
            if (Number(hold.fencingToken) === input['token']) this.#ending.add(hold);
        };
        if (releasingCalls.has(call)) markEnding();
        const calling = writer.call(call, on, input, ...rest);
        if (call === 'transfer') calling.then(markEnding, () => {}); // it resigns only if it succeeds
        return calling;
      },
      note: (...args) => writer.note(...args),
      claim: (on, hold) => {
        if (!hold.isHeld() && !hold.signal.aborted && !this.#mayHaveJustLearned(hold))
          this.#parts.report('S2', `${name} was granted ${hold.key} in doubt`);
        this.#expectTicket(hold);
        this.#claims.set(hold.key, hold);
        // The run of a queue in format 2 has no lease, so its jobs are lost with the key of its worker.
        this.#claims.set(hold.key.replace(/\/live\/assigned\/([^/]+)\/run\/\d+$/, '/live/worker/$1'), hold);
        return writer.claim(on, hold);
      },
    };
  }

  #pause(ms: number, signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        timer.cancel();
        signal.removeEventListener('abort', end);
        resolve();
      };
      const timer = this.#runtime.setTimer(signal.aborted ? 0 : ms, end);
      signal.addEventListener('abort', end, { once: true });
    });
  }
}

/** Returns whether the changes delete a session, and with it all its keys. */
function hasEnded(transaction: readonly Change[]): boolean {
  return transaction.some(({ type, key }) => type === 'delete' && /^conclave\/session\/[0-9a-f]+$/.test(key));
}

/** Returns the part of a ticket's key that identifies its wait queue and session. */
function ownerOf(ticket: string): string {
  return ticket.slice(0, ticket.lastIndexOf('-'));
}

function describe(error: unknown): string {
  return error instanceof Error ? (error.stack ?? error.message) : String(error);
}
