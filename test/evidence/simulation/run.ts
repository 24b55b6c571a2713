import { setMaxListeners } from 'node:events';
import { isConclaveError } from '../../../src/base/errors.js';
import { setInvariantCheck } from '../../../src/base/invariant.js';
import type { Timer } from '../../../src/base/runtime.js';
import { credits } from '../../../src/store/request/throttle.js';
import { World, type WorldOptions } from '../../../src/testing/index.js';
import { Random } from '../../../src/testing/random.js';
import { lateEvent, lostRequestMs, nemesis, restored, stepMs } from '../history/injected-faults.js';
import type { Change, Entry, Facts, Violation } from '../history/record.js';
import { checkReplay } from '../history/replay.js';
import { forbiddenPath, type Workload } from '../workload/workload.js';
import { SimulatedClient } from './client.js';
import { Dump } from './dump.js';
import { Frontend } from './frontend.js';
import { LeaseExcuses } from './lease-excuses.js';
import type { Plan } from './plan.js';
import { restore } from './restore.js';
import type { SimulatedWorkload } from './simulated-workload.js';
import { abandonedTickets, sweptTickets } from './abandoned-tickets.js';
import { checkHarmless } from './check-stalls.js';
import { type FaultContext, injectFault } from './inject-fault.js';

/** The result of a run. */
export interface Outcome {
  /** Empty if the run passed. */
  readonly violations: readonly Violation[];
  readonly traceHash: string;
  readonly timeline: readonly string[];
  readonly entries: readonly Entry[];
  readonly changes: readonly Change[];
  /** The duration of the run in virtual time. */
  readonly ms: number;
}

export interface RunOptions {
  readonly drain?: WorldOptions['drain'];
  /** @default true */
  readonly trace?: boolean;
  /** Called with the World before the run starts. */
  readonly onWorld?: (world: World) => void;
}

export const namespace = 'conclave';
const usualCredits = { ...credits };
/** The gap between two entries recorded at the same virtual time. A power of two keeps sums exact. */
const shortestMs = 2 ** -20;
/**
 * After the last fault, every client must complete a round within this time. It lets leases and penalties
 * expire.
 */
const defaultRecoveryLimitMs = 60_000;
/** A client that is asked to stop must stop within this time. */
const endLimitMs = 60_000;
/** After the clients have stopped, their tickets must be gone within this time. It lets leases expire. */
const availableLimitMs = 30_000;
/** The remaining work must finish within this time, even if clock jumps have postponed it. */
const finishLimitMs = 200_000;

/** Runs a plan in a new World. The same plan produces the same run on the same version of Node. */
export async function run(
  plan: Plan,
  workload: SimulatedWorkload,
  options: RunOptions = {},
): Promise<Outcome> {
  const { drain, onWorld, trace = true } = options;
  const { seed, configuration = {} } = plan;
  const frontend = new Frontend(configuration, new Random(seed).split(4), () => world.now());
  const world: World = await World.open({
    seed,
    members: configuration.hasOneMember ? 1 : 3,
    frontend: (cluster, peer) => frontend.wrap(cluster, peer),
    trace,
    drain,
  });
  if (configuration.maxTxnOps !== undefined) world.engine.maxTxnOps = configuration.maxTxnOps;
  if (configuration.isBehindEnvoy) world.allowKeys(`${namespace}/did/`); // these receipts outlive `close`
  if (configuration.credits !== undefined) limitCredits(configuration.credits);
  onWorld?.(world);
  const violated = new Map<string, Violation>();
  const previous = setInvariantCheck((holds, statement) => {
    if (holds || violated.has(statement)) return;
    violated.set(statement, {
      rule: 'invariant',
      what: `at ${world.now()} ms, it is false that ${statement}`,
    });
  });
  try {
    const outcome = await ('run' in workload
      ? workload.run(world, plan, frontend)
      : new Run(world, plan, workload, frontend).run());
    // These come last, so that a failure is named after its effect on callers.
    return { ...outcome, violations: [...outcome.violations, ...violated.values()] };
  } finally {
    setInvariantCheck(previous);
    Object.assign(credits, usualCredits);
  }
}

/** Overwrites the library's constants, so that it needs no option for this. Runs therefore must not overlap. */
function limitCredits(count: number): void {
  Object.assign(credits, { guaranteed: 1, min: count, initial: count, usual: count, max: count });
}

/** Returns a clock that reads the virtual time, but never the same time twice, so entries keep their order. */
export function strictClock(world: World): () => number {
  let last = 0;
  return () => (last = Math.max(world.now(), last + shortestMs));
}

class Run {
  readonly #world: World;
  readonly #plan: Plan;
  readonly #workload: Workload;
  readonly #random: Random;
  readonly #entries: Entry[] = [];
  readonly #violations: Violation[] = [];
  readonly #stopping = new AbortController();
  readonly #slots: SimulatedClient[] = [];
  readonly #all: SimulatedClient[] = [];
  readonly #dump: Dump;
  readonly #context: FaultContext;
  readonly #moment: () => number;
  #mayCompute = true;
  #wallStart = 0;
  #closedAt = Infinity;
  #nextElection: Timer | undefined;
  /** The scheduled actions, unsorted. */
  #scheduled: { readonly at: number; readonly act: () => void }[] = [];

  constructor(world: World, plan: Plan, workload: Workload, frontend: Frontend) {
    setMaxListeners(0, this.#stopping.signal);
    this.#world = world;
    this.#moment = strictClock(world);
    this.#plan = plan;
    this.#workload = workload;
    frontend.onLateEvent = (peer, forMs) => this.#note(lateEvent, { client: peer.name, forMs });
    frontend.onEventLoss = (what) =>
      this.#entries.push({ kind: 'note', at: this.#moment(), client: 'etcd', what, on: 'run', facts: {} });
    this.#random = new Random(plan.seed).split(3);
    this.#dump = new Dump(
      world,
      () => this.#moment(),
      (change, transaction) => {
        for (const client of this.#all) client.onChange(change, transaction);
      },
    );
    this.#context = {
      world,
      frontend,
      ttlMs: plan.ttlMs,
      peerAt: (slot) => this.#slot(slot).peer,
      replace: (slot, afterMs) => this.#later(afterMs, () => this.#startClient(slot)),
      onEarlyRevoke: (peer) => this.#all.find((client) => client.peer === peer)?.onEarlyRevoke(),
      isComputing: (peer) => this.#slots.some((client) => client.peer === peer && client.isComputing),
      ownerOf: (lease) => this.#slots.find(({ peer }) => peer.transport.leases.has(lease))?.peer,
      save: () => this.#save(),
      record: (what, facts) => this.#note(what, facts),
      later: (afterMs, undo) => this.#later(afterMs, undo),
    };
    world.allowKeys('app/');
    world.allowKeys(`${namespace}/delay/`); // a lost holder's marker stays until the next holder
    world.allowKeys(`${namespace}/shards/`); // shard plans outlive their authors
    for (const start of workload.leavesKeys ?? []) world.allowKeys(start);
  }

  async run(): Promise<Outcome> {
    const world = this.#world;
    const rejected = (reason: unknown): void => this.#report('unhandled rejection', describe(reason));
    process.on('unhandledRejection', rejected);
    try {
      await this.#injectFaults();
      await this.#recover();
      await this.#end();
      const entries = this.#entries;
      const { changes } = this.#dump;
      const { ttlMs, seed, clockRates } = this.#plan;
      const clocks = { wallStart: this.#wallStart, maxRate: Math.max(1, ...clockRates) };
      this.#violations.push(
        ...checkReplay(changes, { isComplete: false }), // the compaction fault's key is omitted
        ...checkHarmless(this.#plan, entries),
        ...this.#workload.check({
          entries,
          changes,
          namespace,
          ttlMs,
          seed,
          clocks,
          closedAt: this.#closedAt,
        }),
      );
    } catch (error) {
      this.#report('error', describe(error));
    } finally {
      process.off('unhandledRejection', rejected);
    }
    return {
      violations: this.#violations,
      traceHash: world.traceHash(),
      timeline: world.timeline(),
      entries: this.#entries,
      changes: this.#dump.changes,
      ms: world.now(),
    };
  }

  /** Injects each fault at its time. */
  async #injectFaults(): Promise<void> {
    const { faults, clockRates, lengthMs } = this.#plan;
    clockRates.forEach((_, slot) => this.#startClient(slot));
    this.#wallStart = this.#slot(0).peer.runtime.wallNow();
    for (const fault of faults) {
      // Faults at time 0 are injected before any client runs. Otherwise the first steps would never be hit.
      if (fault.at > 0) await this.#advanceUntil(fault.at);
      this.#note(fault.do, { ...fault });
      injectFault(fault, this.#context);
    }
    await this.#advanceUntil(lengthMs);
    this.#mayCompute = false;
    while (this.#slots.some(({ isComputing }) => isComputing)) await this.#pass(stepMs);
  }

  /** Clears the faults, and checks that all clients make progress. */
  async #recover(): Promise<void> {
    const world = this.#world;
    const { permanent = [], quietMs = 0 } = this.#plan;
    this.#heal();
    for (const { act } of this.#scheduled.splice(0)) act(); // this also replaces crashed clients
    this.#heal();
    for (const fault of permanent) injectFault(fault, this.#context);
    this.#scheduled = [];
    this.#note('healed', { exceptSlots: permanent.flatMap((fault) => ('by' in fault ? [fault.by] : [])) });
    this.#keepElecting();
    const end = world.now() + quietMs;
    do await this.#expectProgress();
    while (world.now() < end && this.#violations.length === 0);
  }

  /** Waits until each client completes a round, and reports those that take too long. */
  async #expectProgress(): Promise<void> {
    const world = this.#world;
    const { recoveryLimitMs = defaultRecoveryLimitMs } = this.#plan;
    const before = this.#slots.map(({ rounds }) => rounds);
    const isLate = (client: SimulatedClient, slot: number): boolean => client.rounds <= (before[slot] ?? 0);
    const limit = world.now() + recoveryLimitMs;
    while (this.#slots.some(isLate) && world.now() < limit) await this.#pass(stepMs);
    for (const { peer } of this.#slots.filter(isLate))
      this.#report(
        'liveness',
        `${peer.name} did not complete a round within ${recoveryLimitMs} ms after the faults stopped`,
      );
  }

  async #end(): Promise<void> {
    const world = this.#world;
    this.#heal();
    // A failed job stores the stack, which would make the trace depend on the caller of the run.
    this.#stopping.abort(Object.assign(new Error('the run ends'), { stack: '' }));
    await world.run(Promise.all(this.#slots.map(({ ended }) => ended)), { limitMs: endLimitMs });
    await this.#drainNetwork();
    await this.#locksBecomeAvailable();
    await this.#finish();
    this.#nextElection?.cancel();
    this.#closedAt = this.#moment();
    const closed = Promise.all(this.#slots.map((client) => client.close()));
    await world.run(closed, { limitMs: endLimitMs });
    await this.#leasesEnd();
    await world[Symbol.asyncDispose]();
  }

  /** A write that a fault dropped silently can outlast its call, and the client's next write then waits behind it. */
  async #finish(): Promise<void> {
    const world = this.#world;
    const finish = (): Promise<void> => world.run(this.#slot(0).finish(), { limitMs: finishLimitMs });
    const mayAwaitResponse = this.#plan.faults.some(
      (fault) =>
        (fault.do === 'loseRequest' || fault.do === 'loseReply' || fault.do === 'repeat') &&
        fault.isSilent &&
        fault.by === 0,
    );
    try {
      await finish();
    } catch (error) {
      if (!mayAwaitResponse || !isConclaveError(error, 'UNAVAILABLE')) throw error;
      await world.advance(lostRequestMs);
      await finish();
    }
  }

  /** Waits for the requests in flight, including those of crashed clients. */
  async #drainNetwork(): Promise<void> {
    const world = this.#world;
    const isInFlight = ({ peer }: SimulatedClient): boolean =>
      peer.transport.routes.some(({ isIdle: isQuiet }) => !isQuiet);
    const limit = world.now() + endLimitMs;
    while (this.#all.some(isInFlight) && world.now() < limit) await world.advance(stepMs);
  }

  /**
   * Checks that every lock becomes available while the clients are still open. Closing them would end their
   * sessions, and so hide a ticket that they have forgotten.
   */
  async #locksBecomeAvailable(): Promise<void> {
    const world = this.#world;
    const limit = world.now() + availableLimitMs;
    while (abandonedTickets(world, namespace).length > 0 && world.now() < limit)
      await world.advance(5 * stepMs);
    for (const key of abandonedTickets(world, namespace))
      this.#report('available', `${key} still exists ${availableLimitMs} ms after all calls have returned`);
    if (this.#plan.faults.some((fault) => fault.do === 'restore')) return;
    const swept = this.#all.flatMap(({ peer }) => sweptTickets(world, peer));
    // failures.md leaves a ticket to the sweep if access was denied between a proxy's two requests.
    for (const key of swept.filter((each) => !this.#context.frontend.unreportedKeys.has(each)))
      this.#report('liveness', `${key} was forgotten until the sweep for revived tickets found it`);
  }

  /** Takes a snapshot. @returns a function that restores it */
  #save(): () => void {
    const world = this.#world;
    const [snapshot, revision, savedAt] = [world.engine.image(), world.revision, this.#moment()];
    return () => {
      const erasedUpTo = Number(world.revision);
      restore(world, snapshot);
      this.#dump.rewind(world, revision);
      this.#note(restored, { savedAt, keptUpTo: Number(revision), erasedUpTo, forMs: 0 });
      for (const client of this.#all) client.onRestore();
    };
  }

  /** Clears the faults, but not the permission that the clients never have. */
  #heal(): void {
    this.#world.mend();
    for (const client of this.#slots) this.#restrict(client);
  }

  #restrict({ peer }: SimulatedClient): void {
    if (this.#workload.deniable) this.#world.deny(peer, `${forbiddenPath}/`);
  }

  #keepElecting(): void {
    const { electionEveryMs } = this.#plan;
    if (electionEveryMs === undefined) return;
    const { runtime } = this.#world.peer({ name: 'etcd' });
    const electLater = (): void => {
      this.#nextElection = runtime.setTimer(electionEveryMs, () => {
        this.#note('leaderChange', {});
        this.#world.leaderChange();
        electLater();
      });
    };
    electLater();
  }

  /** Waits for the leases to expire, which deletes the keys that clients could not release. */
  async #leasesEnd(): Promise<void> {
    const world = this.#world;
    const limit = world.now() + 2 * this.#plan.ttlMs;
    while (world.engine.execute('leaseList', {}).leases.length > 0 && world.now() < limit)
      await world.advance(stepMs);
  }

  #startClient(slot: number): void {
    const { ttlMs, clockRates, keepRecent } = this.#plan;
    const generation = this.#all.filter(({ peer }) => peer.name.startsWith(`c${slot}.`)).length;
    const client = new SimulatedClient({
      world: this.#world,
      workload: this.#workload,
      name: `c${slot}.${generation}`,
      random: this.#random.split(100 * slot + generation),
      seed: this.#plan.seed,
      keepRecent: keepRecent?.[this.#all.length % keepRecent.length],
      keysPerLease: this.#workload.keysPerLease ?? this.#plan.configuration?.keysPerLease,
      ttlMs,
      clockRate: clockRates[slot] ?? 1,
      scheduling: this.#plan.scheduling,
      mayCompute: () => this.#mayCompute,
      leaseExcuses: new LeaseExcuses(this.#plan, slot),
      checksDuringStalls: slot % 2 === 0,
      stopping: this.#stopping.signal,
      now: () => this.#moment(),
      write: (entry) => this.#entries.push(entry),
      report: (rule, what) => this.#report(rule, what),
    });
    this.#restrict(client);
    this.#slots[slot] = client;
    this.#all.push(client);
  }

  #slot(slot: number): SimulatedClient {
    const client = this.#slots[slot % this.#slots.length];
    if (client === undefined) throw new Error('the slot has no client');
    return client;
  }

  #later(afterMs: number, act: () => void): void {
    this.#scheduled.push({ at: this.#world.now() + afterMs, act });
  }

  async #pass(ms: number): Promise<void> {
    await this.#world.advance(ms);
    for (const client of this.#slots) client.checkLease();
    for (const client of this.#slots) client.checkStall();
    for (const client of this.#slots) client.resumeIfComputed();
  }

  async #advanceUntil(end: number): Promise<void> {
    const world = this.#world;
    do {
      await this.#pass(Math.min(stepMs, Math.max(0, end - world.now())));
      const due = this.#scheduled.filter(({ at }) => at <= world.now());
      this.#scheduled = this.#scheduled.filter((each) => !due.includes(each));
      for (const { act } of due) act();
      // Check the clients that just resumed, before any of their timers fire.
      for (const client of this.#all) client.recheck();
    } while (world.now() < end);
  }

  #note(what: string, facts: Facts): void {
    this.#entries.push({ kind: 'note', at: this.#moment(), client: nemesis, what, on: 'run', facts });
  }

  #report(rule: string, what: string): void {
    this.#violations.push({ rule, what });
  }
}

function describe(error: unknown): string {
  return error instanceof Error ? (error.stack ?? error.message) : String(error);
}
