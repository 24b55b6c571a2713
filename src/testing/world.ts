import { checkIntegerRange, checkNotTimestamp, checkNumber } from '../base/numbers.js';
import { sleep } from '../base/runtime.js';
import { checkOptions, checkSignal, settledWithin } from '../base/wait.js';
import { Conclave, type ConclaveOptions } from '../client/conclave.js';
import { type Probe, probes } from '../base/probes.js';
import { lockObservers } from '../core/hold/lock-observer.js';
import { defaultDrainTimeoutMs } from '../core/session/stop-sequence.js';
import { Engine } from '../transport/memory/engine.js';
import { MemoryTransport } from '../transport/memory/transport.js';
import { loadCronParser } from '../queue/schedule/cron.js';
import { Store } from '../store/store.js';
import type { Transport, WatchRequest } from '../store/transport.js';
import { AccessControl } from './access-control.js';
import { WatchCatchUp } from './catch-up.js';
import type { Fault } from './call-faults.js';
import { checkOptionalTypes, checkType } from './check-type.js';
import { DeadlockError } from './deadlock.js';
import { Faults, type Party } from './faults.js';
import type { Sent } from './faulty-transport.js';
import { findLeaks, type Leak, LeakError, longestLeaseMs } from './leaks.js';
import { LockOrder } from './lock-order.js';
import { RevisionHistory } from './revision-history.js';
import { checkMs } from './path.js';
import { Peer, type PeerOptions } from './peer.js';
import { PeerRuntime, wallStart } from './peer-runtime.js';
import { Random } from './random.js';
import { Trace } from './trace.js';
import { type Drain, VirtualClock } from './virtual-clock.js';

export interface WorldOptions {
  /**
   * An integer that determines all randomness in the world.
   *
   * @default 1
   */
  readonly seed?: number | undefined;
  /**
   * The number of cluster members, which are named `member-1`, `member-2` and so on.
   *
   * @default 3
   */
  readonly members?: number | undefined;
  /**
   * Waits until no microtasks are left.
   *
   * @default one turn of the real event loop
   */
  readonly drain?: Drain | undefined;
  /**
   * Whether to record a trace. If false, `timeline()` is empty, `traceHash()` is constant, and a leaked timer
   * does not report where it was set. Disabling it saves about a sixth of the time over thousands of runs.
   * Rerun a failing seed with tracing enabled.
   *
   * @default true, or false with `fastForward`
   */
  readonly trace?: boolean | undefined;
  /**
   * Makes idle time cheap, for tests that span hours or days. Clients run their periodic checks for
   * faults only every ten minutes, and their `sessionTtlMs` defaults to one hour. Schedules, delays,
   * timeouts and leases keep their times. Recovery from faults is slower than in production, so test it
   * without this option.
   *
   * @default false
   */
  readonly fastForward?: boolean | undefined;
  /**
   * Makes disposal fail with `LockOrderError` if tasks acquired locks in orders that can deadlock, such as A
   * then B, and at any other time B then A. The deadlock does not have to occur in this run.
   *
   * @default false
   */
  readonly checkLockOrder?: boolean | undefined;
  /** See `PeerOptions.frontend`. @internal */
  readonly frontend?: PeerOptions['frontend'];
}

export interface PeerSettings {
  /**
   * The name used in traces and messages.
   *
   * @default 'client-1' and so on
   */
  readonly name?: string | undefined;
  /**
   * The speed of the peer's clocks relative to the cluster's clock. At 1.1, they gain six seconds per minute.
   *
   * @default 1
   */
  readonly clockRate?: number | undefined;
  /**
   * The namespace of the peer's keys. Keys left in it are reported as leaks.
   *
   * @default 'conclave'
   */
  readonly namespace?: string | undefined;
  /**
   * Whether the peer has a keep-alive thread.
   *
   * @internal
   */
  readonly hasThread?: boolean;
}

export interface ClientOptions extends Omit<ConclaveOptions, 'runtime'>, PeerSettings {
  /**
   * The number of keys at which a lease is full, as for a client that is logged in.
   *
   * @internal
   */
  readonly keysPerLease?: number | undefined;
}

const worldOptions = ['seed', 'members', 'drain', 'trace', 'fastForward', 'checkLockOrder'];
const peerSettings = ['name', 'clockRate', 'namespace'];
const clientOptions = [
  ...peerSettings,
  'sessionTtlMs',
  'dialTimeoutMs',
  'holder',
  'keepAlive',
  'maxStallMs',
  'logger',
  'autoCompact',
];

/** The default time limit of `run`. */
const defaultLimitMs = 60_000;
/** How long clients may take to close after all faults are undone. */
const closeLimitMs = 120_000;
/** How long disposal waits for delayed requests to arrive. */
const latenessLimitMs = 3_600_000;
/** Extra time beyond a lease's TTL, for the server's expiry scan and for retries. */
const graceMs = 10_000;
/** With `fastForward`, the interval of the clients' fault checks. */
const fastForwardCheckMs = 600_000;
/** With `fastForward`, the default TTL of a session, which determines how often it is renewed and resynced. */
const fastForwardTtlMs = 3_600_000;

/**
 * A simulated cluster and its clients in one process, with virtual time and fault injection. Use it for
 * deterministic tests of code that uses Conclave.
 *
 * ```ts
 * await using world = await World.open();
 * const client = await world.client({ sessionTtlMs: 3_000 });
 * const hold = await client.mutex('m').acquire();
 * world.partition(client);
 * await world.advance(5_000);
 * expect(hold.isHeld()).toBe(false);
 * ```
 *
 * Guarantees:
 * - Time passes only in `advance` and `run`. Without faults, requests take no time, so a plain `await` works.
 *   Use `run` for anything that waits for a timeout or a retry.
 * - The same seed and the same calls produce the same run, byte for byte, on the same Node version.
 * - Disposal fails with `LeakError` if a client left anything behind.
 *
 * Disks, users and roles are not simulated, but `deny` and `rotatePassword` cause their rejections.
 */
export class World extends Faults implements AsyncDisposable {
  /** A store client that lets the test inspect the data. Faults do not affect it. */
  readonly store: Store;
  readonly #clock: VirtualClock;
  readonly #random: Random;
  readonly #idBase: number;
  readonly #isFastForward: boolean;
  readonly #inner: Transport;
  readonly #frontend: PeerOptions['frontend'];
  readonly #revisions: RevisionHistory;
  readonly #catchUp: WatchCatchUp;
  readonly #allowedPrefixes: string[] = [];
  readonly #probeHooks = new Set<(peer: Peer, passed: Probe) => void>();
  readonly #lockOrder: LockOrder | undefined;
  #disposed: Promise<void> | undefined;

  static open(options: WorldOptions = {}): Promise<World> {
    checkOptions(options, withInternal(worldOptions, 'frontend', options), 'World.open');
    const {
      seed = 1,
      members = 3,
      drain,
      fastForward = false,
      trace = !fastForward,
      checkLockOrder = false,
      frontend,
    } = options;
    if (!Number.isSafeInteger(checkNumber(seed, 'seed')))
      throw new RangeError(`seed must be an integer, got ${seed}`);
    checkIntegerRange(members, 'members');
    checkOptionalTypes('boolean', { fastForward, trace, checkLockOrder });
    checkOptionalTypes('function', { drain });
    const create = (): World =>
      new World({ seed, members, trace, fastForward, drain, checkLockOrder, frontend });
    // Virtual time would race ahead while a schedule loads the parser. A schedule also reports a failure to load it.
    return loadCronParser().then(create, create);
  }

  private constructor({
    seed,
    members: count,
    drain,
    trace,
    fastForward = false,
    checkLockOrder,
    frontend,
  }: WorldOptions & { seed: number; members: number }) {
    const clock = new VirtualClock(drain);
    const random = new Random(seed);
    const idBase = random.uint32() >>> 1;
    const runtimeOf = (index: number): PeerRuntime =>
      new PeerRuntime({ clock, random: random.split(index), index, idBase, onProbe: () => {} });
    const endpoints = Array.from({ length: count }, (_, i) => `member-${i + 1}`);
    const revisions = new RevisionHistory(clock);
    const engine = new Engine({
      runtime: runtimeOf(0),
      onRevision: (revision) => revisions.record(revision),
      leaseScan: fastForward ? 'at-expiry' : 'periodic',
    });
    const catchUp = new WatchCatchUp(clock);
    const recorder = new Trace(trace ? () => clock.now() : undefined);
    super({ engine, endpoints, random, trace: recorder, catchUp });
    this.#clock = clock;
    this.#random = random;
    this.#idBase = idBase;
    this.#isFastForward = fastForward;
    this.#frontend = frontend;
    this.#revisions = revisions;
    this.#catchUp = catchUp;
    this.#lockOrder = checkLockOrder ? new LockOrder(engine) : undefined;
    this.#inner = new MemoryTransport(this.engine, endpoints);
    this.store = new Store(new MemoryTransport(this.engine), { runtime: runtimeOf(1) });
  }

  /** Opens a client in its own simulated process. The world closes the client on disposal. */
  client(settings: ClientOptions = {}): Promise<Conclave> {
    checkOptions(settings, withInternal(clientOptions, 'keysPerLease', settings), 'world.client');
    const { name, clockRate, ...options } = settings;
    const { namespace } = options;
    const peer = this.peer({ name, clockRate, namespace, hasThread: options.keepAlive === 'thread' });
    const client = Conclave.over(peer.transport, {
      ...options,
      holder: options.holder ?? peer.name,
      ...(this.#isFastForward && { sessionTtlMs: options.sessionTtlMs ?? fastForwardTtlMs }),
      runtime: peer.runtime,
      mayBeRejected: true, // by `deny` or `rotatePassword`
      startThread: peer.thread?.start.bind(peer.thread),
      process: { host: peer.name, pid: this.peers.length }, // identical on every machine
    });
    this.clients.set(client, peer);
    return Promise.resolve(client);
  }

  /**
   * Creates a simulated process without a client, for tests of lower layers. The test must close anything
   * that it opens on the peer.
   */
  peer(settings: PeerSettings = {}): Peer {
    checkOptions(settings, withInternal(peerSettings, 'hasThread', settings), 'world.peer');
    const number = this.peers.length + 1;
    const { name = `client-${number}`, namespace = 'conclave', ...options } = settings;
    checkOptionalTypes('string', { name, namespace });
    const index = number + 1; // the engine and the world's own store use the first two indexes
    const peer = new Peer(new AccessControl(this.#inner, this.engine), {
      ...options,
      name,
      namespace,
      index,
      clock: this.#clock,
      frontend: this.#frontend,
      revisions: this.#revisions,
      catchUp: this.#catchUp,
      random: this.#random.split(index),
      idBase: this.#idBase,
      isTraced: this.trace.isOn,
      minFaultCheckMs: this.#isFastForward ? fastForwardCheckMs : 0,
      onProbe: (at, probe) => this.#probeHooks.forEach((hook) => hook(at, probe)),
      onTraffic: (...words) => this.trace.add(...words),
    });
    for (const route of peer.transport.routes) this.join(route);
    if (this.#lockOrder) lockObservers.set(peer.runtime, this.#lockOrder);
    this.peers.push(peer);
    return peer;
  }

  // Time

  /** Returns the virtual milliseconds since the world was opened. */
  now(): number {
    return this.#clock.now();
  }

  /** Returns the simulated time in milliseconds since the Unix epoch, as a client without clock faults sees it. */
  wallNow(): number {
    return wallStart + this.now();
  }

  /**
   * Advances virtual time by `ms`. Each timer fires at its due time, and all microtasks run in between. Calls
   * run sequentially, so a call made while time is advancing waits for its turn.
   */
  advance(ms: number): Promise<void> {
    checkMs('ms', ms);
    return this.#clock.advance(ms);
  }

  /**
   * Resolves after `ms` on the client's own clock. Use it instead of timers in the code under test. It does
   * not resolve while the client is paused, and never resolves if the client has crashed. A sleep that is
   * still pending when the world is disposed is a leak.
   *
   * @param options `signal` rejects the sleep with its reason as soon as it aborts
   * @throws RangeError if `ms` is negative or not finite
   */
  async sleep(client: Party, ms: number, options: { signal?: AbortSignal | undefined } = {}): Promise<void> {
    const { runtime } = this.peerOf(client);
    checkMs('ms', ms);
    checkOptions(options, ['signal'], 'world.sleep');
    return sleep(runtime, ms, { signal: checkSignal(options, 'world.sleep') });
  }

  /** Runs everything that can run without time passing. */
  override settle(): Promise<void>;
  override settle(extra: unknown = {}): Promise<void> {
    checkOptions(extra, [], 'world.settle');
    return this.#clock.settle();
  }

  /**
   * Advances virtual time, one timer at a time, until `promise` settles, and returns its result. It cannot
   * detect real I/O, so while the code waits for a socket, a file or `setTimeout`, virtual time runs on to
   * the limit.
   *
   * @param options `limitMs` is the maximum virtual time to advance. @default 60000
   * @throws DeadlockError if the limit is reached or no timers are left
   * @throws TypeError if the argument is not a promise, such as a function that was not called
   */
  async run<T>(promise: Promise<T>, options: { limitMs?: number | undefined } = {}): Promise<T> {
    checkOptions(options, ['limitMs'], 'world.run');
    const { limitMs = defaultLimitMs } = options;
    checkWait(promise, limitMs);
    const state = { isSettled: false };
    const settled = (): void => {
      state.isSettled = true;
    };
    promise.then(settled, settled);
    const limit = this.now() + limitMs;
    await this.settle();
    while (!state.isSettled && (await this.#clock.step(limit)));
    if (!state.isSettled) throw new DeadlockError(this.#clock, this.peers, this.trace, limitMs);
    return promise;
  }

  // Inspection

  /** The cluster's current revision, which increases by one with each write. */
  get revision(): bigint {
    return this.engine.execute('status', {}).header.revision;
  }

  /** Returns everything that the client has sent so far, in order. */
  calls(client: Party): readonly Sent[] {
    return [...this.peerOf(client).transport.sent];
  }

  /** Returns the client's active watches. */
  watches(client: Party): readonly WatchRequest[] {
    return this.peerOf(client).transport.watches;
  }

  /**
   * Calls `callback` whenever the code under test passes the named probe point. Use it to inject a fault at a
   * precise moment. docs/reference/testing.md lists the probes.
   *
   * @param options `client` restricts the callback to that client
   * @returns a handle that reports whether the callback was called, and can remove it
   * @throws TypeError if the probe does not exist
   */
  onProbe(name: Probe, callback: (peer: Peer) => void, options: { client?: Party | undefined } = {}): Fault {
    checkOptions(options, ['client'], 'world.onProbe');
    // A callback on a misspelled probe would never run, and the test would pass.
    if (!probes.includes(name))
      throw new TypeError(`unknown probe ${name}; expected one of ${probes.join(', ')}`);
    checkType('function', 'the callback', callback);
    const only = options.client === undefined ? undefined : this.peerOf(options.client);
    let hasFired = false;
    const hook = (peer: Peer, passed: Probe): void => {
      if (passed !== name || (only !== undefined && peer !== only)) return;
      hasFired = true;
      callback(peer);
    };
    this.#probeHooks.add(hook);
    return {
      get hasFired() {
        return hasFired;
      },
      cancel: () => this.#probeHooks.delete(hook),
    };
  }

  /** Returns a hash of everything sent and delivered so far. Identical runs have the same hash. */
  traceHash(): string {
    return this.trace.hash;
  }

  /** Returns the most recent lines of the trace in human-readable form. */
  timeline(): readonly string[] {
    return this.trace.tail;
  }

  /**
   * Declares that keys with the prefix `start` are meant to outlive their clients, so they are not reported
   * as leaks. This is needed only for keys that are in a client's namespace or attached to a lease, because
   * no other keys are checked.
   */
  allowKeys(start: string): void {
    checkType('string', 'the prefix', start);
    this.#allowedPrefixes.push(start);
  }

  // Disposal

  /**
   * Undoes all faults, closes all clients that have not crashed, and waits for delayed requests to arrive.
   *
   * @throws LeakError if a key, lease, watch, stream or timer remains. Resources of a client that was
   *   affected by a fault have one lease TTL to disappear
   * @throws LockOrderError with `checkLockOrder`. It takes precedence, because a deadlock can cause leaks
   */
  [Symbol.asyncDispose](): Promise<void> {
    this.#disposed ??= this.#dispose().finally(() => this.#lockOrder?.finish());
    return this.#disposed;
  }

  async #dispose(): Promise<void> {
    this.#probeHooks.clear();
    this.mend();
    const isLiving = ({ activity }: Peer): boolean => activity !== 'crashed';
    const living = [...this.clients].filter(([, peer]) => isLiving(peer));
    await this.run(Promise.all(living.map(([client]) => closeAndWait(client))), { limitMs: closeLimitMs });
    await Promise.all(this.peers.filter(isLiving).map(({ transport }) => transport.close()));
    await this.store.close();
    const leaks = await this.#leaks();
    this.engine.close();
    if (leaks.length > 0) throw new LeakError(leaks.map(({ what }) => what));
  }

  async #leaks(): Promise<readonly Leak[]> {
    const routes = this.peers.flatMap(({ transport }) => transport.routes);
    const lateLimit = this.now() + latenessLimitMs;
    await this.settle();
    while (routes.some(({ isIdle }) => !isIdle) && (await this.#clock.step(lateLimit)));

    const find = (): readonly Leak[] =>
      findLeaks({
        engine: this.engine,
        peers: this.peers,
        mayRemain: (key) => this.#allowedPrefixes.some((start) => key.startsWith(start)),
      });
    const limit = this.now() + longestLeaseMs(this.engine, this.peers) + graceMs;
    let leaks = find();
    // The interval doubles, because a lease can last a day, and each search visits every request.
    for (let ms = 100; leaks.length > 0 && leaks.every(({ mayExpire }) => mayExpire); ms *= 2) {
      const remainingMs = limit - this.now();
      await this.#clock.advance(Math.min(ms, remainingMs));
      leaks = find();
      if (ms >= remainingMs) break;
    }
    return leaks;
  }
}

/** Allows an internal option, which the error message for a misspelled option should not list. */
function withInternal(known: readonly string[], internal: string, options: unknown): readonly string[] {
  return internal in Object(options) ? [...known, internal] : known;
}

/** Unlike `close`, also waits for callbacks that were given up, because one that is merely slow is not a leak. */
async function closeAndWait(client: Conclave): Promise<void> {
  const { tasks, runtime, closed } = Conclave.contextOf(client);
  const givenUp = closed.aborted ? [] : tasks.reprieveGivenUp();
  if (givenUp.length === 0) return client.close();
  await Promise.all([client.close(), settledWithin(runtime, Promise.all(givenUp), defaultDrainTimeoutMs)]);
}

/** @throws TypeError, RangeError for an invalid promise or limit, such as a function that was not called */
function checkWait(promise: unknown, limitMs: number): void {
  const isThenable = typeof promise === 'object' && promise !== null && 'then' in promise;
  if (!isThenable) throw new TypeError(`run requires a promise, got ${typeof promise}`);
  if (!(checkNumber(limitMs, 'limitMs') >= 0))
    throw new RangeError(`limitMs must be at least 0, got ${limitMs}`);
  checkNotTimestamp(limitMs, 'limitMs');
}
