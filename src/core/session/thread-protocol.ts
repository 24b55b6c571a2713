import type { Mark } from '../../store/request/high-water.js';
import type { Renewal } from '../../store/lease/keep-alive.js';
import type { KeyValue } from '../../store/model/results.js';

/**
 * The main thread's view of the cluster. It is sent with every command, so that the keep-alive thread is
 * never behind. The thread can therefore leave a deposed leader, and does not mistake a read from before a ticket's
 * creation for the ticket's deletion.
 */
export interface ClusterView {
  readonly generation: number;
  readonly clusterId?: bigint | undefined;
  readonly mark: Mark;
  readonly endpoints: readonly string[];
}

export interface KeyIdentity {
  readonly key: string;
  readonly createRevision: bigint;
}

export type SessionCommand =
  | ({ readonly kind: 'keep'; readonly ttlMs: number; readonly sentAt: number } & KeyIdentity)
  | ({ readonly kind: 'remember'; readonly id: number } & KeyIdentity)
  | { readonly kind: 'forget'; readonly id: number }
  | { readonly kind: 'renew' | 'stop' };

export type ThreadCommand =
  | (SessionCommand & { readonly leaseId: bigint })
  /** Signals that the main thread's event loop is running. */
  | { readonly kind: 'heartbeat' }
  /** Only updates the view of the cluster. */
  | { readonly kind: 'learn' };

export type ToThread = ThreadCommand & { readonly cluster: ClusterView };

export type ThreadEvent =
  | { readonly kind: 'renewed'; readonly renewal: Renewal; readonly respondedAt: number }
  | { readonly kind: 'message'; readonly kv: KeyValue }
  | { readonly kind: 'key-gone'; readonly id: number }
  | { readonly kind: 'new-term' | 'gone' | 'stalled' };

/**
 * An event from the keep-alive thread. `raftTerm` is the highest term that the thread had seen; for a
 * renewal, it is the term of the response.
 */
export type FromThread = ThreadEvent & { readonly leaseId: bigint; readonly raftTerm: bigint };

/**
 * A running thread, real or simulated. Messages are delivered in order, and their times are by the main
 * thread's clock. If that is not known exactly, `sentAt` errs early and `respondedAt` errs late.
 */
export interface Thread {
  /** Sends a message. It is delivered even if the caller's event loop stays blocked. */
  send(message: ToThread): void;
  /** Synchronously dequeues the next message that has not been passed to the listener. */
  receive(): FromThread | undefined;
  /** Terminates the thread without notifying the listener. */
  terminate(): Promise<void>;
}

export interface ThreadListener {
  message(message: FromThread): void;
  /** Called when the thread has died or failed to start. */
  ended(error: unknown): void;
}

/** The settings that a keep-alive thread starts with. */
export interface RenewerSettings {
  /** The thread stops renewing all sessions if it receives no heartbeat for this long. */
  readonly stallTimeoutMs: number;
  readonly timeoutMs: number;
  readonly watchHeartbeatMs: number;
}

/** Starts a keep-alive thread. Never calls the listener synchronously. */
export type StartThread = (settings: RenewerSettings, listener: ThreadListener) => Thread;
