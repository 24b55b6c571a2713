import type { TransportError } from '../store/transport.js';
import type { WatchCatchUp } from './catch-up.js';
import { type BlockReason, Path } from './path.js';
import type { VirtualClock } from './virtual-clock.js';

/** One or both directions of a connection. */
export type Direction = 'requests' | 'replies' | 'both';

/** The client side of a call or stream in flight. */
export interface Interruptible {
  /** Ends the call or stream with an error that the client receives. */
  interrupt(error: TransportError): void;
  /**
   * Ends the call or stream without notifying the client. Its process is gone, and the kernel closes its
   * sockets.
   */
  sever(): void;
}

/** How far a member lags behind the others. */
export interface Lag {
  readonly ms: number;
  /** Whether the member also serves linearizable reads from its stale state. */
  readonly readsStale: boolean;
}

/** The connection between one client and one member, including its calls and streams in flight. */
export class Route {
  readonly endpoint: string;
  readonly toMember: Path;
  readonly toClient: Path;
  /** Delays watch events, after `memberLag` and before `toClient`. */
  readonly watchLag: Path;
  /** Delays watch events until the member has applied the changes that they report. */
  readonly memberLag: Path;
  /** Whether new calls fail immediately, with an error that guarantees they were not sent. */
  isRefusing = false;
  /** If set, renewals have no effect, and their responses carry this outdated Raft term. */
  staleTerm: bigint | undefined;
  /** The member's lag, or undefined if it is up to date. */
  lag: Lag | undefined;
  #delayedCallbacks = 0;
  /** The number of streams that the member is serving on this route. */
  streamsServed = 0;
  readonly #clock: VirtualClock;
  readonly #catchUp: WatchCatchUp;
  readonly #inFlight = new Set<Interruptible>();

  constructor(clock: VirtualClock, endpoint: string, catchUp: WatchCatchUp) {
    this.#clock = clock;
    this.#catchUp = catchUp;
    this.endpoint = endpoint;
    this.toMember = new Path(clock);
    this.toClient = new Path(clock);
    this.watchLag = new Path(clock);
    this.memberLag = new Path(clock);
    this.memberLag.setDelay(() => this.lateMs);
  }

  /** Whether requests and responses can currently get through. */
  get isOpen(): boolean {
    return !this.isRefusing && !this.toMember.isBlocked && !this.toClient.isBlocked;
  }

  /** How long the member takes to apply a write. */
  get lateMs(): number {
    return Math.max(this.lag?.ms ?? 0, this.#catchUp.leftMs(this.endpoint));
  }

  /** Whether nothing is in flight. */
  get isIdle(): boolean {
    return this.#paths.every(({ inFlight }) => inFlight === 0) && this.#delayedCallbacks === 0;
  }

  /** Runs a callback on the member after `ms`, even if the connection has closed. */
  later(ms: number, callback: () => void): void {
    this.#delayedCallbacks++;
    this.#clock.setTimer(ms, () => {
      this.#delayedCallbacks--;
      callback();
    });
  }

  add(interruptible: Interruptible): void {
    this.#inFlight.add(interruptible);
  }

  remove(interruptible: Interruptible): void {
    this.#inFlight.delete(interruptible);
  }

  block(reason: BlockReason, direction: Direction = 'both'): void {
    if (direction !== 'replies') this.toMember.block(reason);
    if (direction !== 'requests') this.toClient.block(reason);
  }

  unblock(reason: BlockReason): void {
    this.toMember.unblock(reason);
    this.toClient.unblock(reason);
  }

  /** Fails all calls and streams on the client side. Data that they already sent may still arrive. */
  interruptAll(error: TransportError): void {
    for (const each of [...this.#inFlight]) each.interrupt(error);
  }

  /** Closes the connection permanently without notifying the client side. */
  crash(): void {
    for (const path of this.#paths) path.close();
    for (const each of [...this.#inFlight]) each.sever();
  }

  get #paths(): readonly Path[] {
    return [this.toMember, this.memberLag, this.watchLag, this.toClient];
  }
}
