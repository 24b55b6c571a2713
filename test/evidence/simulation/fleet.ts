import { inspect } from 'node:util';
import { sleep } from '../../../src/base/runtime.js';
import { Conclave, isConclaveError } from '../../../src/index.js';
import type { Peer, World } from '../../../src/testing/index.js';
import { Random } from '../../../src/testing/random.js';
import { JobHistory } from '../history/jobs/job-history.js';
import { checkClaims } from '../history/limits/check-claims.js';
import { checkGroupOrder } from '../history/limits/check-order.js';
import { checkPauses } from '../history/limits/check-pauses.js';
import { checkRuns } from '../history/limits/check-runs.js';
import { Clocks } from '../history/limits/clocks.js';
import { StoredLimits } from '../history/limits/stored-limits.js';
import type { Disturbance } from '../history/progress/bounds.js';
import {
  checkProgress,
  checkReplacements,
  type ProcessEvent,
  type ProgressEvent,
  type ProgressHistory,
  type WorkerEvent,
} from '../history/progress/check-progress.js';
import { textOf } from '../history/facts.js';
import { type Entry, operationsOf, type Violation } from '../history/record.js';
import { drawQueues, type FleetProcess, type QueueSpec } from '../workload/progress/process.js';
import { keepReplacing, runScript, runService } from '../workload/progress/programs.js';
import { HistoryWriter } from '../workload/history-writer.js';
import { Dump } from './dump.js';
import type { Fault } from './faults.js';
import type { Frontend } from './frontend.js';
import type { Plan } from './plan.js';
import { ProcessRuntime, RuntimeWithoutResyncs } from './process-runtime.js';
import { namespace, type Outcome, strictClock } from './run.js';
import { type FaultContext, injectFault } from './inject-fault.js';

export interface FleetOptions {
  readonly frontend: Frontend;
  /** Whether services shut down gracefully and are replaced. */
  readonly hasDeploys: boolean;
  readonly hasLimits: boolean;
  readonly hasPoisonJobs: boolean;
  readonly hasResyncs: boolean;
  /** Whether processes have the keep-alive thread. */
  readonly hasThreads: boolean;
  /** Whether the services are at unequal distances from etcd, and all keep replacing one job. */
  readonly hasContention: boolean;
  readonly maxJobMs: number;
  readonly queueFormat: 2 | undefined;
}

/** The first slots run one script after another, and the others run services. */
export const scriptSlots = 2;

const disturbances: Partial<Record<Fault['do'], Disturbance>> = {
  breakStreams: 'failed request',
  compactUnderWatches: 'failed request',
  pause: 'stall',
  stall: 'stall with thread',
  deny: 'denial',
  partition: 'outage',
  silence: 'outage',
};

/** A run in which processes come and go, and whose queues are checked for progress. */
export class FleetRun {
  readonly #world: World;
  readonly #plan: Plan;
  readonly #options: FleetOptions;
  readonly #random: Random;
  readonly #queues: readonly QueueSpec[];
  readonly #roundTripMs: number;
  readonly #now: () => number;
  /** Has the timers that must outlive the processes. */
  readonly #supervisor: Peer;
  readonly #slots: { readonly peer: Peer; readonly generation: number }[] = [];
  readonly #entries: Entry[] = [];
  readonly #events: ProgressEvent[] = [];
  readonly #errors: Violation[] = [];
  readonly #denied = new Set<Peer>();
  readonly #quiet = new AbortController();

  constructor(world: World, plan: Plan, options: FleetOptions) {
    this.#world = world;
    this.#plan = plan;
    this.#options = options;
    this.#random = new Random(plan.seed).split(3);
    this.#queues = drawQueues(this.#random, options);
    this.#roundTripMs = Math.ceil(this.#random.between(1, 8));
    this.#now = strictClock(world);
    this.#supervisor = world.peer({ name: 'etcd' });
    options.frontend.onDisturbance = (peer) => this.#record(peer, { what: 'failed request', forMs: 0 });
  }

  async run(): Promise<Outcome> {
    const world = this.#world;
    const { clockRates, faults, lengthMs, quietMs = 0, ttlMs } = this.#plan;
    const { changes } = new Dump(world, this.#now, () => {});
    const wallStart = this.#supervisor.runtime.wallNow();
    const rejected = (error: unknown): void => this.#fail('unhandled rejection', error);
    process.on('unhandledRejection', rejected);
    try {
      clockRates.forEach((_, slot) => this.#start(slot));
      for (const fault of faults) this.#later(fault.at, () => this.#inject(fault));
      this.#later(lengthMs, () => this.#quiet.abort());
      const ends = faults.map((fault) => fault.at + ('forMs' in fault ? fault.forMs : 0));
      await world.advance(Math.max(lengthMs, ...ends) + quietMs);
    } finally {
      process.off('unhandledRejection', rejected);
    }
    const history = {
      changedIds: this.#idsPassedTo('change'),
      forcedIds: this.#idsPassedTo('forceRelease'),
      events: this.#events,
      changes,
      namespace,
      wallStart,
      ttlMs,
      roundTripMs: this.#roundTripMs,
      endedAt: world.now(),
      isListed: this.#options.queueFormat === 2,
    };
    return {
      violations: [
        ...this.#errors,
        ...checkReplacements(operationsOf(this.#entries), history),
        ...this.#queues.flatMap((queue) => [
          ...checkProgress(history, queue),
          ...this.#checkLimits(history, queue),
        ]),
      ],
      traceHash: world.traceHash(),
      timeline: world.timeline(),
      entries: this.#entries,
      changes,
      ms: world.now(),
    };
  }

  /** A fleet has what the rounds of `limited-queue` lack: suspects, deploys and short-lived scripts. */
  #checkLimits({ changes, wallStart }: ProgressHistory, queue: QueueSpec): Violation[] {
    const isListed = this.#options.queueFormat === 2;
    if (!queue.hasLimits && !isListed) return [];
    const entries = this.#entries.filter((entry) => entry.kind === 'return' || entry.on === queue.name);
    const history = new JobHistory(entries, changes, `${namespace}/queue/${queue.name}/`);
    const limits = new StoredLimits(changes, history.prefix, queue);
    const clocks = new Clocks(history, { wallStart, maxRate: 1 });
    return [
      ...checkClaims(history, limits, clocks),
      ...checkPauses(history, limits, clocks),
      ...(isListed ? [...history.timeline.violations, ...checkRuns(history)] : checkGroupOrder(history)),
    ];
  }

  /** Starts the next process of a slot. It exists before it acts, so that a fault can await its requests. */
  #start(slot: number): void {
    const generation = (this.#slots[slot]?.generation ?? -1) + 1;
    const peer = this.#world.peer({ name: `c${slot}.${generation}`, hasThread: this.#options.hasThreads });
    const isNear = this.#options.hasContention && slot > scriptSlots;
    const roundTripMs = this.#roundTripMs / (isNear ? slot : 1);
    const oneWayMs = [roundTripMs / 4, roundTripMs / 2] as const;
    this.#world.latency(peer, { requestMs: oneWayMs, replyMs: oneWayMs });
    this.#slots[slot] = { peer, generation };
    this.#runProgram(slot, this.#open(slot, peer, this.#random.split(1_000 * slot + generation))).then(
      () => this.#end(slot, peer, { what: 'exit' }),
      (error: unknown) => {
        // A denied process stays up, as a service does that also serves HTTP.
        if (!this.#denied.has(peer) || !isConclaveError(error, 'AUTH')) this.#fail('error', error);
      },
    );
  }

  async #runProgram(slot: number, process: FleetProcess): Promise<void> {
    /** Never resolves once the fleet is quiet. */
    const after = (ms: number): Promise<void> =>
      process.pause(ms).then(() => (process.signal.aborted ? never() : undefined));
    const { random } = process;
    if (slot < scriptSlots)
      return after(random.between(0, this.#plan.lengthMs / 3)).then(() => runScript(process));
    await process.pause(random.between(0, 500));
    if (this.#options.hasContention)
      keepReplacing(process).catch((error: unknown) => this.#fail('error', error));
    return runService(
      process,
      this.#options.hasDeploys ? after(random.between(0, this.#plan.lengthMs / 2)) : never(),
    );
  }

  #open(slot: number, peer: Peer, random: Random): FleetProcess {
    const { name } = peer;
    const { hasResyncs, hasPoisonJobs, maxJobMs, queueFormat } = this.#options;
    const runtime = new (hasResyncs ? ProcessRuntime : RuntimeWithoutResyncs)(peer.runtime, random.split(0));
    const writer = new HistoryWriter(name, { now: this.#now, write: (entry) => this.#entries.push(entry) });
    const conclave = Conclave.over(peer.transport, {
      runtime,
      sessionTtlMs: this.#plan.ttlMs,
      holder: name,
      process: { host: name, pid: 1 },
      mayBeRejected: peer.transport.hasUser || this.#plan.faults.some((fault) => fault.do === 'deny'),
      ...(peer.thread && { keepAlive: 'thread', startThread: peer.thread.start.bind(peer.thread) }),
    });
    // No public signal marks the moment at which `shutdown` stops draining and starts to close.
    const { closing } = Conclave.contextOf(conclave);
    closing.addEventListener('abort', () => this.#record(peer, { what: 'close' }));
    return {
      name,
      random,
      maxJobMs,
      ...(queueFormat && { queueFormat }),
      queues: this.#queues,
      signal: this.#quiet.signal,
      conclave,
      pause: (ms) => sleep(runtime, ms),
      sleep: (ms, signal) => sleep(runtime, ms, { signal }),
      call: (...args) => writer.call(...args),
      claim: (...args) => writer.claim(...args),
      note: (...args) => writer.note(...args),
      report: (event) => {
        if (peer.activity !== 'crashed') this.#record(peer, event);
      },
      poison: () => {
        if (hasPoisonJobs) this.#end(slot, peer, { what: 'crash', forMs: 0 });
      },
    };
  }

  /** Ends a process with all its background work, and starts its successor. */
  #end(slot: number, peer: Peer, event: ProcessEvent): void {
    if (peer.activity === 'crashed') return;
    this.#record(peer, event);
    this.#world.crash(peer);
    this.#later(0, () => this.#start(slot));
  }

  #inject(fault: Fault): void {
    const peerAt = (slot: number): Peer => this.#slots[slot]!.peer;
    const peer = 'by' in fault ? peerAt(fault.by) : this.#supervisor;
    if (fault.do === 'loseRequest' || fault.do === 'loseReply') return this.#lose(peer, fault);
    const context: FaultContext = {
      world: this.#world,
      frontend: this.#options.frontend,
      ttlMs: this.#plan.ttlMs,
      peerAt,
      replace: (slot, afterMs) => {
        this.#record(peerAt(slot), { what: 'crash', forMs: 0 });
        this.#later(afterMs, () => this.#start(slot));
      },
      onEarlyRevoke: () => {},
      isComputing: () => false,
      record: () => {},
      later: (afterMs, act) => this.#later(afterMs, act),
    };
    const what = disturbances[fault.do];
    if (what) this.#record(peer, { what, forMs: 'forMs' in fault ? fault.forMs : 0 });
    if (fault.do === 'deny') {
      this.#denied.add(peer);
      // Its workers have ended, so an operator restarts it.
      this.#later(fault.forMs, () => this.#end(fault.by, peer, { what: 'crash', forMs: 0 }));
    }
    injectFault(fault, context);
  }

  /** Records the loss when it happens, which can be long after it was armed. */
  #lose(peer: Peer, { do: kind, method, nth, isSilent }: Extract<Fault, { readonly nth: number }>): void {
    let seen = 0;
    const where = (): boolean => {
      if (++seen < nth) return false;
      this.#record(peer, { what: isSilent ? 'unanswered request' : 'failed request', forMs: 0 });
      return true;
    };
    this.#world[kind === 'loseRequest' ? 'dropRequest' : 'dropReply'](peer, { method, isSilent, where });
  }

  #idsPassedTo(method: string): ReadonlySet<string> {
    const calls = operationsOf(this.#entries).filter(({ call }) => call === method);
    return new Set(calls.map(({ input }) => textOf(input, 'id')));
  }

  #later(afterMs: number, act: () => void): void {
    if (afterMs < Infinity) this.#supervisor.runtime.setTimer(afterMs, act);
  }

  #record({ name }: Peer, event: WorkerEvent | ProcessEvent): void {
    this.#events.push({ at: this.#now(), client: name, ...event });
  }

  #fail(rule: string, error: unknown): void {
    this.#errors.push({ rule, what: inspect(error) });
  }
}

function never(): Promise<never> {
  return new Promise(() => {});
}
