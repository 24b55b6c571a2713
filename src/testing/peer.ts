import { boundMethod } from '../base/bound-method.js';
import type { Probe } from '../base/probes.js';
import type { Transport } from '../store/transport.js';
import type { AccessControl } from './access-control.js';
import type { WatchCatchUp } from './catch-up.js';
import { FaultyTransport } from './faulty-transport.js';
import type { RevisionHistory } from './revision-history.js';
import { type Activity, PeerRuntime, type PeerRuntimeOptions } from './peer-runtime.js';
import { PeerThread } from './peer-thread.js';
import type { Route } from './route.js';

export interface PeerOptions extends Omit<PeerRuntimeOptions, 'onProbe'> {
  readonly name: string;
  /** The namespace of the peer's keys. */
  readonly namespace: string;
  /**
   * Whether the peer has a keep-alive thread.
   *
   * @default false
   */
  readonly hasThread?: boolean;
  /** Wraps the cluster at the far end of the peer's network, as a proxy does. @internal */
  readonly frontend?: ((cluster: Transport, peer: Peer) => Transport) | undefined;
  readonly revisions: RevisionHistory;
  readonly catchUp: WatchCatchUp;
  readonly onProbe: (peer: Peer, name: Probe) => void;
  readonly onTraffic: (...words: readonly unknown[]) => void;
}

/**
 * A simulated process with its own clocks, random number generator and network. `world.client()` runs a
 * Conclave on a peer. Tests of lower layers, such as `Store` or `Session`, use the peer's `runtime` and
 * `transport` directly.
 */
export class Peer {
  readonly name: string;
  readonly namespace: string;
  readonly runtime: PeerRuntime;
  readonly transport: FaultyTransport;
  /**
   * Whether a fault has affected this peer. If so, its leases may end only by expiring, and the leak check
   * waits for that.
   */
  isDisturbed = false;
  /** @internal */
  readonly thread: PeerThread | undefined;
  /** @internal */
  readonly access: AccessControl;
  readonly #mainRoutes: readonly Route[];

  /** @internal */
  constructor(
    access: AccessControl,
    { name, namespace, revisions, catchUp, onProbe, onTraffic, hasThread, ...options }: PeerOptions,
  ) {
    this.name = name;
    this.namespace = namespace;
    this.access = access;
    this.describe = boundMethod(this, 'describe');
    this.stop = boundMethod(this, 'stop');
    this.stall = boundMethod(this, 'stall');
    this.resume = boundMethod(this, 'resume');
    this.crash = boundMethod(this, 'crash');
    const newRuntime = (): PeerRuntime =>
      new PeerRuntime({ ...options, onProbe: (probe) => onProbe(this, probe) });
    this.runtime = newRuntime();
    this.transport = new FaultyTransport(options.frontend?.(access, this) ?? access, {
      clock: options.clock,
      revisions,
      catchUp,
      onTraffic: (...words) => onTraffic(name, ...words),
    });
    this.#mainRoutes = [...this.transport.routes];
    this.thread = hasThread ? new PeerThread(this.runtime, newRuntime(), this.transport.fork()) : undefined;
  }

  /** The state of the peer's main thread. */
  get activity(): Activity {
    return this.runtime.activity;
  }

  /** Describes the peer's state for error messages. */
  describe(): string {
    const unreachable = this.transport.routes
      .filter(({ isOpen }) => !isOpen)
      .map(({ endpoint }) => `cannot reach ${endpoint}`);
    return [`${this.name} is ${this.activity}`, ...unreachable].join(', ');
  }

  /** Stops the peer's timers and blocks its traffic in both directions. */
  stop(activity: 'paused' | 'suspended'): void {
    if (this.activity === 'crashed') return;
    this.runtime.stop(activity);
    this.thread?.runtime.stop(activity);
    for (const route of this.transport.routes) route.block('paused');
  }

  /** Pauses only the main thread. */
  stall(): void {
    if (this.activity !== 'running') return;
    this.runtime.stop('paused');
    for (const route of this.#mainRoutes) route.block('paused');
  }

  /**
   * Resumes the peer. As in Node after SIGCONT, overdue timers fire first, and then pending input is read.
   */
  resume(): void {
    this.runtime.resume();
    this.thread?.runtime.resume();
    for (const route of this.transport.routes) route.unblock('paused');
  }

  crash(): void {
    this.runtime.stop('crashed');
    this.thread?.runtime.stop('crashed');
    for (const route of this.transport.routes) route.crash();
  }
}
