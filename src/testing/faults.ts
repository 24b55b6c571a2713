import { Conclave } from '../conclave.js';
import type { Engine } from '../memory/engine.js';
import { get, prefix, put, remove } from '../store/model/operations.js';
import { type Method, TransportError } from '../store/transport.js';
import type { CallFilter, Fate, Fault, Target } from './call-faults.js';
import type { CatchUp } from './catch-up.js';
import { checkDelay, checkMs, type Delay } from './path.js';
import type { StreamKind } from './faulty-stream.js';
import type { Peer } from './peer.js';
import type { Random } from './random.js';
import type { Direction, Lag, Route } from './route.js';
import type { Trace } from './trace.js';

/** What a fault hits: a client, or a process without one. */
export type Party = Conclave | Peer;

/** How a request is lost. */
export interface LossOptions {
  /**
   * The client hears nothing, as when a packet is lost; by default it is told that its connection broke.
   * @default false
   */
  readonly isSilent?: boolean;
}

export interface PartitionOptions {
  /** Only the way to this member. @default all */
  readonly endpoint?: string;
  /** `replies`: requests are executed, and their answers do not come back. @default 'both' */
  readonly blocks?: Direction;
  /** Connections break and new ones are refused at once; by default the network is silent, and calls hang. @default false */
  readonly refuses?: boolean;
}

export interface FaultsParts {
  readonly engine: Engine;
  readonly endpoints: readonly string[];
  readonly random: Random;
  readonly trace: Trace;
  readonly catchUp: CatchUp;
}

/** What can go wrong in a world. Everything takes effect at once, and lasts until it is undone. */
export abstract class Faults {
  /** The store itself. */
  readonly engine: Engine;
  readonly endpoints: readonly string[];
  protected readonly trace: Trace;
  protected readonly peers: Peer[] = [];
  protected readonly clients: Map<Conclave, Peer> = new Map();
  readonly #catchUp: CatchUp;
  readonly #silent = new Set<string>();
  readonly #lags = new Map<string, Lag>();
  readonly #random: Random;

  constructor({ engine, endpoints, random, trace, catchUp }: FaultsParts) {
    this.engine = engine;
    this.endpoints = endpoints;
    this.trace = trace;
    this.#catchUp = catchUp;
    this.#random = random;
  }

  // The process

  /**
   * The process stands still while time goes on, as after SIGSTOP or in a long garbage collection: no timer fires, nothing
   * arrives, and what its code still sends leaves only when it resumes.
   */
  pause(client: Party): void {
    this.disturb('pause', client).stop('paused');
  }

  /** Its machine sleeps: as `pause`, but the monotonic clock stands still too. The wall clock goes on. */
  suspend(client: Party): void {
    this.disturb('suspend', client).stop('suspended');
  }

  /**
   * Its event loop is blocked, as by a computation: as `pause`, but the thread of `keepAlive: 'thread'` goes on. What the test asks
   * of a hold meanwhile is answered as it would be in the middle of that computation.
   */
  stall(client: Party): void {
    this.disturb('stall', client).stall();
  }

  /** Its keep-alive thread dies. It starts another when its event loop turns. @throws TypeError without `keepAlive: 'thread'` */
  killThread(client: Party): void {
    const { thread } = this.disturb('kill thread', client);
    if (!thread) throw new TypeError("this client has no thread to kill: open it with keepAlive: 'thread'");
    thread.kill();
  }

  /** Ends `pause`, `stall` and `suspend`: overdue timers fire first, then the process reads what has arrived meanwhile. */
  resume(client: Party): void {
    this.disturb('resume', client).resume();
  }

  /**
   * The process dies, as by SIGKILL: it sends nothing more, and its leases run out by time. What is left of it when the world
   * ends is no leak.
   */
  crash(client: Party): void {
    this.disturb('crash', client).crash();
  }

  /** Sets its wall clock forward or back, for good: `mend` does not undo it. @throws RangeError unless `ms` is finite */
  jumpWall(client: Party, ms: number): void {
    if (!Number.isFinite(ms)) throw new RangeError(`a clock cannot jump by ${ms} ms`);
    const { runtime, thread } = this.disturb('jump', client);
    runtime.jumpWall(ms);
    thread?.runtime.jumpWall(ms);
  }

  // The network

  /** Cuts the client off from the members. What is sent either way arrives after `heal`. */
  partition(client: Party, { endpoint, blocks = 'both', refuses = false }: PartitionOptions = {}): void {
    if (!['requests', 'replies', 'both'].includes(blocks))
      throw new TypeError(`blocks is "requests", "replies" or "both", got ${blocks}`);
    for (const route of routes(this.disturb('partition', client), endpoint)) {
      if (!refuses) {
        route.block('partition', blocks);
        continue;
      }
      route.isRefusing = true;
      const broken = new TransportError('unavailable', 'the connection broke');
      route.toClient.send(() => route.interruptAll(broken)); // a process that stands still reads no reset
    }
  }

  /** Undoes `partition` and `staleTerms`, on the way to one member or to all. */
  heal(client: Party, { endpoint }: Pick<PartitionOptions, 'endpoint'> = {}): void {
    for (const route of routes(this.disturb('heal', client), endpoint)) {
      route.isRefusing = false;
      route.staleTerm = undefined;
      route.unblock('partition');
    }
  }

  /** How long requests and answers travel from now on. @default 0 each @throws RangeError unless finite and 0 or more */
  latency(client: Party, { requestMs = 0, replyMs = 0 }: { requestMs?: Delay; replyMs?: Delay }): void {
    checkDelay('requestMs', requestMs);
    checkDelay('replyMs', replyMs);
    for (const route of routes(this.disturb('latency', client))) {
      route.toMember.setDelay(() => this.#draw(requestMs));
      route.toClient.setDelay(() => this.#draw(replyMs));
    }
  }

  /** Its watches deliver events `ms` later from now on. @throws RangeError unless finite and 0 or more */
  lagWatches(client: Party, ms: Delay): void {
    checkDelay('a lag', ms);
    for (const route of routes(this.disturb('lag', client))) route.watchLag.setDelay(() => this.#draw(ms));
  }

  /** Its watch or keep-alive streams break. What they had not delivered is lost. */
  breakStreams(client: Party, kind: StreamKind, { endpoint }: Pick<PartitionOptions, 'endpoint'> = {}): void {
    if (!['watch', 'keepAlive'].includes(kind))
      throw new TypeError(`a stream is "watch" or "keepAlive", got ${kind}`);
    routes(this.peerOf(client), endpoint);
    this.disturb('break', client).transport.breakStreams(kind, endpoint);
  }

  /**
   * The client's renewals reach a former leader that does not know it was replaced: it answers in the raft term before this
   * one, with the full TTL, and the lease is not renewed. Undone by `heal`.
   */
  staleTerms(client: Party, { endpoint }: Pick<PartitionOptions, 'endpoint'> = {}): void {
    const { raftTerm } = this.engine.execute('status', {}).header;
    for (const route of routes(this.disturb('stale terms', client), endpoint))
      route.staleTerm = raftTerm - 1n;
  }

  // Single requests

  /** A request is lost before it is executed. */
  dropRequest<T extends Target>(client: Party, options: CallFilter<T> & LossOptions = {}): Fault {
    return this.#aim(client, options, { kind: 'lose-request' });
  }

  /** A request is executed, and its answer lost. */
  dropReply<T extends Target>(client: Party, options: CallFilter<T> & LossOptions = {}): Fault {
    return this.#aim(client, options, { kind: 'lose-reply' });
  }

  /**
   * A request is executed only after `ms`, even if the client has crashed by then. The client is told at once that its
   * connection broke; with `isSilent` it waits, and gets the answer if it still does when it comes.
   */
  delayRequest<M extends Method>(
    client: Party,
    options: CallFilter<M> & LossOptions & { ms: number },
  ): Fault {
    return this.#aim(client, options, { kind: 'delay-request', ms: options.ms });
  }

  /** A request is executed at once, and answered after `ms`. */
  delayReply<T extends Target>(client: Party, options: CallFilter<T> & { ms: number }): Fault {
    return this.#aim(client, options, { kind: 'delay-reply', ms: options.ms });
  }

  /** A request is executed at once, its answer is lost, and after `ms` it is executed once more. */
  repeatRequest<M extends Method>(
    client: Party,
    options: CallFilter<M> & LossOptions & { ms: number },
  ): Fault {
    return this.#aim(client, options, { kind: 'repeat-request', ms: options.ms });
  }

  // The store

  /** A member hangs, as by SIGSTOP: it accepts requests and answers none. Undone by `wake`. */
  silence(endpoint: string): void {
    for (const route of this.#routesTo('silence', endpoint)) route.block('silent');
    this.#silent.add(endpoint);
  }

  wake(endpoint: string): void {
    this.#silent.delete(endpoint);
    for (const route of this.#routesTo('wake', endpoint)) route.unblock('silent');
  }

  /**
   * A member lags behind the others by `ms`: its watches and answers are late by that, and its serializable reads show the
   * past. Undone with 0.
   *
   * @throws RangeError unless `ms` is finite and 0 or more; TypeError if there is no such member
   * @param options `readsStale`: it answers every read from the past, as etcd did after a pause (issue 20418). @default false
   */
  lagMember(
    endpoint: string,
    ms: number,
    { readsStale = false }: { readonly readsStale?: boolean } = {},
  ): void {
    checkMs('a lag', ms);
    const lag = ms > 0 ? { ms, readsStale } : undefined;
    for (const route of this.#routesTo('lag', endpoint)) route.lag = lag;
    if (lag) this.#lags.set(endpoint, lag);
    else this.#lags.delete(endpoint);
  }

  /**
   * A watch that starts in the past costs its member `ms` for each revision since then. Until that time has passed the member
   * applies nothing: its answers, and the events of all its watches, wait. So it is after millions of writes. Undone with 0.
   *
   * @throws RangeError unless `ms` is finite and 0 or more
   */
  slowCatchUp(ms: number): void {
    checkMs('ms', ms);
    this.#disturbAll(`slow catch-up ${ms}`);
    this.#catchUp.msPerRevision = ms;
  }

  /** A new leader is elected: the raft term rises, and every lease gets its full TTL again. */
  leaderChange(): void {
    this.#disturbAll('leader change');
    this.engine.raftTerm += 1n;
    this.engine.extendLeases();
  }

  /**
   * The leases of the client's sessions end in the store, however recently they were renewed. The client learns of it only
   * from its watches. Resolves once all watches have been told.
   *
   * @throws Error if it has no session
   */
  async expireSession(client: Party): Promise<void> {
    const { namespace, transport } = this.disturb('expire session', client);
    const { kvs } = this.engine.execute('get', get(prefix(`${namespace}/session/`), { keysOnly: true }));
    const leases = new Set(kvs.map(({ lease }) => lease).filter((lease) => transport.leases.has(lease)));
    if (leases.size === 0) throw new Error('this client has no session: nothing would expire');
    for (const lease of leases) this.engine.expireLease(lease);
    await this.settle();
  }

  abstract settle(): Promise<void>;

  /**
   * A former leader that does not know it was replaced revokes all leases of this client, although the new one has renewed
   * them (etcd issue 15247).
   *
   * @throws Error if it has no lease
   */
  stalledLeaderRevokes(client: Party): void {
    const { transport } = this.disturb('stalled leader revokes', client);
    this.engine.raftTerm += 1n;
    const revoked = [...transport.leases].filter((lease) => this.engine.expireLease(lease));
    if (revoked.length === 0) throw new Error('this client has no lease: nothing would be revoked');
  }

  /** Compacts at the present revision. @returns that revision */
  compact(): bigint {
    this.trace.add('compact');
    const { revision } = this.engine.execute('status', {}).header;
    this.engine.execute('compact', { revision, physical: true });
    return revision;
  }

  /** The client's watches break, and cannot be resumed: what they missed has been compacted away. */
  compactUnderWatches(client: Party): bigint {
    this.disturb('break', client).transport.breakStreams('watch');
    const key = '\0compacted'; // outside every namespace, and before every key of text
    const { noSpace } = this.engine;
    this.engine.noSpace = false;
    this.engine.execute('put', put(key, ''));
    this.engine.execute('remove', remove(key));
    this.engine.noSpace = noSpace;
    return this.compact();
  }

  // The end

  /**
   * Undoes every fault that lasts, and disarms those that wait for their request. Not undone: crashes, jumps of clocks, leases
   * that have ended, history that was compacted.
   */
  mend(): void {
    this.engine.noSpace = false;
    this.engine.forbiddenLeases.clear();
    this.#catchUp.msPerRevision = 0;
    for (const endpoint of this.#silent) this.wake(endpoint);
    for (const endpoint of this.#lags.keys()) this.lagMember(endpoint, 0);
    for (const peer of this.peers.filter(({ isDisturbed }) => isDisturbed)) {
      peer.transport.faults.clear();
      this.heal(peer);
      this.latency(peer, {});
      this.lagWatches(peer, 0);
      if (peer.activity !== 'running') this.resume(peer);
    }
  }

  /** Applies to a new client's route what its member suffers already. */
  protected join(route: Route): void {
    if (this.#silent.has(route.endpoint)) route.block('silent');
    route.lag = this.#lags.get(route.endpoint);
  }

  /** @throws TypeError if it is not of this world */
  protected peerOf(client: Party): Peer {
    const peer = client instanceof Conclave ? this.clients.get(client) : client;
    if (peer === undefined || !this.peers.includes(peer)) throw new TypeError('not a client of this world');
    return peer;
  }

  protected disturb(what: string, client: Party): Peer {
    const peer = this.peerOf(client);
    this.trace.add(what, peer.name);
    peer.isDisturbed = true;
    return peer;
  }

  #disturbAll(what: string): void {
    this.trace.add(what);
    for (const peer of this.peers) peer.isDisturbed = true;
  }

  #routesTo(what: string, endpoint: string): readonly Route[] {
    if (!this.endpoints.includes(endpoint)) throw new TypeError(`this world has no member ${endpoint}`);
    this.#disturbAll(`${what} ${endpoint}`);
    return this.peers.flatMap((peer) => routes(peer, endpoint));
  }

  #aim<T extends Target>(client: Party, options: CallFilter<T> & LossOptions, fate: Fate): Fault {
    if ('ms' in fate) checkMs('ms', fate.ms);
    routes(this.peerOf(client), options.endpoint); // one that does not exist would never be hit
    const { faults } = this.peerOf(client).transport;
    const fault = faults.add(options, { fate, isSilent: options.isSilent ?? false });
    this.disturb(fate.kind, client);
    return fault;
  }

  #draw(delay: Delay): number {
    return typeof delay === 'number' ? delay : this.#random.between(...delay);
  }
}

/** @deprecated Use `Faults`. */
export type StoreFaults = Faults;

/** The client's routes to one member, or to all. @throws TypeError if there is no such member */
export function routes({ transport }: Peer, endpoint?: string): readonly Route[] {
  const chosen = transport.routes.filter((route) => endpoint === undefined || route.endpoint === endpoint);
  if (chosen.length === 0) throw new TypeError(`this world has no member ${endpoint}`);
  return chosen;
}
