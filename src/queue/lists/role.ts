import type { Timer } from '../../base/runtime.js';
import type { Session } from '../../core/session/session.js';
import type { ResyncRead } from '../../store/watch/resync.js';
import type { QueueContext } from '../model/context.js';
import { Backup, type BackupHost } from './backup.js';
import type { Calls } from './calls.js';
import { Dispatcher, type DispatcherHost } from './dispatcher.js';
import { EditPause } from './edit-pause.js';
import { listKeysOf } from './keys.js';
import type { Pace } from './pace.js';
import { RunRecovery } from './recovery.js';
import type { Offer } from './values.js';

/** How often a worker that is no senior checks whether its mirror is still needed. */
const spareMirrorMs = 60_000;
/** An offer is late if it comes this much later than a dispatcher that does nothing else would make it. */
const lateMs = 50;
/** How long a late offer shortens the wait for turns. */
const impatientMs = 15_000;

interface RoleHost {
  readonly name: string;
  readonly pace: Pace;
  readonly calls: Calls;
  readonly wake: () => void;
}

/** Decides whether a worker keeps a mirror: always as a senior, and otherwise after a poll got no response. */
export class Role implements DispatcherHost, BackupHost {
  readonly name: string;
  readonly wake: () => void;
  dispatcher: Dispatcher | undefined;
  hadLimitedJob = false;
  readonly #context: QueueContext;
  readonly #session: Session;
  readonly #host: RoleHost;
  #backup: Backup | undefined;
  /** Waits for a response, or until a spare mirror is checked. */
  #timer: Timer | undefined;
  /** The revision and the time of the worker's latest write. */
  #written = { revision: 0n, at: 0 };
  #lateOfferAt = -Infinity;

  constructor(context: QueueContext, session: Session, host: RoleHost) {
    this.name = host.name;
    this.wake = host.wake;
    this.#context = context;
    this.#session = session;
    this.#host = host;
  }

  get patienceMs(): number {
    return this.#host.pace.patienceMs;
  }

  /**
   * If handlers block the event loop, each dispatcher stalls with its own job, and the next has to follow quickly. A
   * worker with short handlers has jobs ahead instead, and its takeovers would only add to the load of a busy machine.
   */
  get turnMs(): number {
    const { patienceMs, promptMs, isFast } = this.#host.pace;
    return !isFast && this.#now() - this.#lateOfferAt < impatientMs ? promptMs : patienceMs;
  }

  get isStarving(): boolean {
    return !this.dispatcher && this.#host.calls.wanted > 0;
  }

  start(registeredAt: bigint): void {
    const { client, layout } = this.#context;
    if (!this.#session.isAlive()) return;
    this.#backup = new Backup({ client, keys: listKeysOf(layout) }, this, registeredAt);
    void this.#backup.untilSenior();
  }

  stop(): void {
    this.#backup?.stop();
    this.#backup = undefined;
    this.#closeMirror();
  }

  becomeSenior(): void {
    this.#backup?.stop();
    this.#backup = undefined;
    this.#cancelTimer();
    this.#openMirror();
  }

  poll(): void {
    this.#host.calls.poll();
  }

  onError(error: unknown): void {
    this.#host.calls.onError(error);
  }

  onWritten(revision: bigint): void {
    this.#written = { revision, at: this.#now() };
    this.dispatcher?.expectRevision(revision);
  }

  onOffer({ stretches, terms }: Offer): void {
    const { calls, pace } = this.#host;
    const { revision, at } = this.#written;
    const wasWaiting = stretches.some(({ group, order }) => group === undefined && order < revision);
    if (wasWaiting && !terms && calls.wanted > 0 && this.#now() - at > pace.promptMs + lateMs)
      this.#lateOfferAt = this.#now();
    this.hadLimitedJob = terms?.isLimited ?? stretches.some(({ group }) => group !== undefined);
    calls.onOffer();
    if (!this.dispatcher) this.#cancelTimer();
  }

  /** Called when the worker has nothing to send. */
  onIdle(): void {
    const { calls } = this.#host;
    if (!this.#backup || this.dispatcher) return;
    if (calls.isPolling) this.#timer ??= this.#after(this.turnMs, () => this.#replaceDispatcher());
    else if (calls.wanted > 0) this.#backup.onStarving(this.#written.revision);
  }

  resyncRead(): ResyncRead | undefined {
    return (this.dispatcher ?? this.#backup)?.resyncRead();
  }

  #replaceDispatcher(): void {
    if (!this.#host.calls.isPolling) return;
    const check = (): void => {
      if (this.dispatcher?.isActive) this.#timer = this.#after(spareMirrorMs, check);
      else this.#closeMirror();
      this.wake();
    };
    this.#openMirror().takeOver();
    this.#timer = this.#after(spareMirrorMs, check);
  }

  #openMirror(): Dispatcher {
    if (this.dispatcher) return this.dispatcher;
    const { client, layout } = this.#context;
    const recovery = new RunRecovery(this.#context, this.#session, this.wake);
    const pause = new EditPause(this.#session, layout);
    this.dispatcher = new Dispatcher({ client, keys: listKeysOf(layout) }, this, { recovery, pause });
    this.dispatcher.awaitRevision(this.#written.revision);
    this.dispatcher.start();
    return this.dispatcher;
  }

  #closeMirror(): void {
    this.dispatcher?.stop();
    this.dispatcher = undefined;
    this.#cancelTimer();
  }

  #after(ms: number, act: () => void): Timer {
    const onTimer = (): void => {
      this.#timer = undefined;
      act();
    };
    return this.#context.client.runtime.setTimer(ms, onTimer, { background: true, isLimit: true });
  }

  #now(): number {
    return this.#context.client.runtime.now();
  }

  #cancelTimer(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }
}
