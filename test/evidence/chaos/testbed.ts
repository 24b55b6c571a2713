import { setTimeout as delay } from 'node:timers/promises';
import { nemesis } from '../history/injected-faults.js';
import { type Facts, type Json, operationsOf, type Violation } from '../history/record.js';
import { Random } from '../../../src/testing/random.js';
import type { Evidence, Workload } from '../workload/workload.js';
import { Archive, evidenceOf, type InjectedFault } from './archive.js';
import type { Trigger, ClientOptions } from './client/protocol.js';
import { HistoryFile } from './client/history-file.js';
import { workloadNamed } from './loads.js';
import type { FaultContext } from './nemesis/nemesis.js';
import { ClientProcess } from './client-process.js';
import { Recorder } from './recorder.js';
import type { ExitStatus } from './rig/subprocess.js';
import { type Tier, Rig } from './rig/rig.js';
import { addClientUser, clientUser, rootUser } from './role.js';
import { until } from './scenarios/until.js';

export interface TestbedOptions {
  /** The name of a workload. */
  readonly workload: string;
  readonly tier: Tier;
  /** The number of client processes. @default 3 */
  readonly clients?: number;
  /** The number of clients per process, each with its own connection. @default 1 */
  readonly clientsPerProcess?: number;
  /** The TTL of all sessions. @default 3000 */
  readonly ttlMs?: number;
  readonly seed: number;
  /** Additional etcd flags. */
  readonly flags?: readonly string[];
  /** Enables fsync, as in production. @default false */
  readonly fsync?: boolean;
  readonly members?: 1 | 3;
  /** The command prefix for each member. See `MemberClocks`. */
  readonly enter?: readonly (readonly string[])[];
  /** The clock rate of the client in each slot. @default 1 */
  readonly clockRates?: readonly number[];
  /**
   * Enables authentication, and runs the clients as a non-root user. Faults that call etcd's gateway, such as
   * a compaction, do not log in and therefore fail. @default false
   */
  readonly auth?: boolean;
  /** Triggers that are armed in every process at startup. */
  readonly triggers?: readonly Trigger[];
}

export const namespace = 'conclave';
/** Far longer than any expected wait. It only keeps a run from hanging. */
const hangMs = 60_000;

/** A real cluster, client processes that run a workload on it, and a recorder of all changes in etcd. */
export class Testbed implements FaultContext, AsyncDisposable {
  readonly rig: Rig;
  readonly recorder: Recorder;
  readonly archive: Archive;
  readonly workload: Workload;
  readonly ttlMs: number;
  readonly #options: TestbedOptions;
  readonly #random: Random;
  readonly #sink: HistoryFile;
  /** All client processes, including those that have exited. */
  readonly #children: ClientProcess[] = [];
  readonly #crashes: Violation[] = [];
  #isEnding = false;
  #isConcluded = false;
  readonly #onExit = (): void => this.#keepUnlessConcluded();

  private constructor(options: TestbedOptions, workload: Workload, rig: Rig) {
    this.#options = options;
    this.#random = new Random(options.seed).split(1);
    this.workload = workload;
    this.ttlMs = options.ttlMs ?? 3_000;
    this.rig = rig;
    this.recorder = new Recorder(rig.endpoints, options.auth ? rootUser : undefined);
    this.archive = Archive.create();
    this.#sink = new HistoryFile(this.archive.historyOf(nemesis));
    process.once('exit', this.#onExit);
  }

  /** Resolves when all client processes have started. */
  static async start(options: TestbedOptions): Promise<Testbed> {
    const workload = await workloadNamed(options.workload);
    const { tier, clients = 3, flags = [], fsync = false, members = 3, enter = [], seed } = options;
    const auth = options.auth ? { rootPassword: rootUser.password } : {};
    const rig = await Rig.start({ tier, clients, flags, fsync, members, enter, seed, ...auth });
    const testbed = new Testbed({ ...options, clients }, workload, rig);
    try {
      if (options.auth) await addClientUser(rig.cluster, namespace);
      for (let slot = 0; slot < clients; slot++) await testbed.respawn(slot);
      return testbed;
    } catch (error) {
      await testbed[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** Starts a client in a slot, unless one is running there. */
  async respawn(slot: number): Promise<void> {
    if (this.rig.client(slot)) return;
    const { workload, clientsPerProcess = 1, triggers = [], clockRates = [] } = this.#options;
    const generation = this.#children.filter((each) => each.slot === slot).length;
    const name = `c${slot}.${generation}`;
    const options: ClientOptions = {
      name,
      workload,
      clientsPerProcess,
      endpoints: this.rig.endpointsFor(slot),
      ...(this.#options.auth && { login: clientUser }),
      namespace,
      ttlMs: this.ttlMs,
      dialTimeoutMs: 5_000,
      seed: this.#random.split(100 * slot + generation).uint32(),
      history: this.archive.historyOf(name),
      triggers,
      clockRate: clockRates[slot] ?? 1,
    };
    const child = await ClientProcess.start(this.rig, slot, options);
    this.#children.push(child);
    void child.subprocess.ended.then((end) => this.#recordExit(child, end));
  }

  /** Returns the most recent client of a slot. */
  child(slot: number): ClientProcess {
    const child = this.#children.findLast((each) => each.slot === slot);
    if (!child) throw new RangeError(`slot ${slot} never had a client`);
    return child;
  }

  /** The most recent client of each slot. */
  get children(): readonly ClientProcess[] {
    return Array.from({ length: this.rig.clients }, (_, slot) => this.child(slot));
  }

  /** Returns the slot of the most recent holder. */
  holder(): number | undefined {
    const oldest = new Map<string, { readonly slot: number; readonly createRevision: number }>();
    for (const { key, value, createRevision } of this.recorder.liveKeys) {
      const [, ticketPrefix] = /^(.*\/)[0-9a-f]+-\d+$/.exec(key) ?? [];
      const slot = slotOf(value);
      if (ticketPrefix === undefined || slot === undefined) continue;
      const before = oldest.get(ticketPrefix);
      if (!before || before.createRevision > createRevision)
        oldest.set(ticketPrefix, { slot, createRevision });
    }
    return [...oldest.values()].sort((a, b) => b.createRevision - a.createRevision)[0]?.slot;
  }

  /** Whether a key in etcd names the client in this slot as its holder. */
  hasTicket(slot: number): boolean {
    return this.recorder.liveKeys.some(({ value, lease }) => lease !== '0' && slotOf(value) === slot);
  }

  /** Resolves once the history has an `acquire` that succeeded after this monotonic time. */
  async untilGrantSince(time: number): Promise<void> {
    await until('a client acquires its lock', () =>
      operationsOf(this.archive.entries()).some(
        ({ call, outcome, returnedAt }) => call === 'acquire' && outcome === 'ok' && returnedAt >= time,
      ),
    );
  }

  /**
   * Undoes every fault and replaces every dead client. Reports a violation for each client that then makes no
   * progress.
   */
  async settle(): Promise<{ readonly violations: Violation[]; readonly tookMs: number }> {
    const { rig } = this;
    await rig.heal();
    for (const slot of this.children.keys()) {
      rig.client(slot)?.cont();
      await this.respawn(slot);
    }
    await rig.cluster.healthy();
    this.record('healed');
    const healedAt = performance.now();
    const before = this.children.map(({ rounds }) => rounds);
    const late = (): ClientProcess[] => this.children.filter(({ rounds }, i) => rounds <= (before[i] ?? 0));
    while (late().length > 0 && performance.now() < healedAt + hangMs) await delay(20);
    const violations = late().map(({ name, errors }) => ({
      rule: 'liveness',
      what: `${name} did not complete a round within ${hangMs} ms of the last fault. ${errors}`,
    }));
    return { violations, tookMs: performance.now() - healedAt };
  }

  /** Records a fault or another event in the history. */
  record(what: string, facts: Facts = {}): void {
    this.#sink.write({ kind: 'note', at: this.#sink.now(), client: nemesis, what, on: '', facts });
  }

  /** Shuts down all clients, and checks that they exit on their own and leave no session keys behind. */
  async end(): Promise<Violation[]> {
    const { children } = this;
    this.#isEnding = true;
    const drains = await Promise.all(children.map((child) => child.drain(hangMs)));
    const finish = await this.child(0).finish(2 * hangMs);
    const ends = await Promise.all(children.map((child) => child.end(hangMs)));
    const problems = [...drains, finish, ...ends].filter((what) => what !== undefined);
    const { cluster } = this.rig;
    const divergence = await cluster.checkSameHashes().then(
      () => [],
      (error: unknown) => [String(error)],
    );
    const members = [...cluster.crashes, ...divergence].map((what) => ({ rule: 'member', what }));
    return [
      ...this.#crashes,
      ...members,
      ...problems.map((what) => ({ rule: 'end', what })),
      ...(await this.#leftovers()),
    ];
  }

  /** Returns all evidence recorded so far. */
  async evidence(): Promise<Evidence> {
    await this.recorder.catchUp();
    const { changes, stallMs } = this.recorder;
    return evidenceOf(this.archive.entries(), changes, { namespace, ttlMs: this.ttlMs, stallMs });
  }

  /**
   * Keeps the archive and prints its location if there are violations or `keep` is set. Otherwise removes it.
   *
   * @returns the directory if it was kept
   */
  conclude(
    { changes }: Evidence,
    violations: readonly Violation[],
    {
      schedule = [],
      keep = false,
    }: { readonly schedule?: readonly InjectedFault[]; readonly keep?: boolean } = {},
  ): string | undefined {
    this.#isConcluded = true;
    if (violations.length > 0 || keep) return this.#keep(changes, violations, schedule);
    this.archive.remove();
    return undefined;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    process.off('exit', this.#onExit);
    try {
      this.#keepUnlessConcluded();
    } finally {
      await this.recorder[Symbol.asyncDispose]();
      await this.rig[Symbol.asyncDispose]();
    }
  }

  /** Keeps the partial archive of a run that threw or hung. */
  #keepUnlessConcluded(): void {
    if (this.#isConcluded) return;
    this.#keep(this.recorder.changes, [{ rule: 'end', what: 'the run did not finish' }], []);
  }

  #keep(
    changes: Evidence['changes'],
    violations: readonly Violation[],
    schedule: readonly InjectedFault[],
  ): string {
    const { archive, ttlMs } = this;
    const { stallMs } = this.recorder;
    const options = this.#options as unknown as Json;
    const facts = { workload: this.workload.name, namespace, ttlMs, stallMs, options, schedule };
    archive.write(facts, changes, violations, this.rig.cluster.log);
    console.log(`kept: ${archive.directory}`);
    return archive.directory;
  }

  /** Records a killed client. Any other failure before the end of the run is a violation. */
  #recordExit({ name, errors }: ClientProcess, { code, signal }: ExitStatus): void {
    if (this.#isEnding) return;
    if (signal === 'SIGKILL') this.record('died', { process: name });
    else if (code !== 0)
      this.#crashes.push({
        rule: 'crash',
        what: `${name} exited with ${String(signal ?? code)}: ${errors}`,
      });
  }

  async #leftovers(): Promise<Violation[]> {
    const limitMs = 2 * this.ttlMs + hangMs;
    const left = (): string[] =>
      this.recorder.liveKeys.filter((each) => isOfSession(each.key, each.lease)).map(({ key }) => key);
    await this.recorder.catchUp();
    for (const end = performance.now() + limitMs; left().length > 0 && performance.now() < end;)
      await delay(50);
    return left().map((key) => ({ rule: 'I8', what: `${key} is left ${limitMs} ms after the end` }));
  }
}

/** Whether a key is attached to a session. Job results, their ages and similar keys have their own leases. */
function isOfSession(key: string, lease: string): boolean {
  return (
    key.startsWith(`${namespace}/`) &&
    lease !== '0' &&
    !/\/queue\/[^/]+\/((result|interrupted|id)\/|ages$)/.test(key)
  );
}

/** Returns the slot of the client that created a ticket. */
function slotOf(ticket: string): number | undefined {
  const [, slot] = /"holder":\{"name":"c(\d+)\./.exec(ticket) ?? [];
  return slot === undefined ? undefined : Number(slot);
}
