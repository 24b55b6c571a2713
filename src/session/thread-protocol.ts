import type { Mark } from '../store/request/high-water.js';
import type { Renewal } from '../store/lease/keep-alive.js';
import type { KeyValue } from '../store/model/results.js';

/** What the main thread knows of the store. It comes with every command, so that the other thread never knows less. */
export interface Knowledge {
  readonly generation: number;
  readonly mark: Mark;
  readonly endpoints: readonly string[];
}

export interface StandingKey {
  readonly key: string;
  readonly createRevision: bigint;
}

export type SessionCommand =
  | ({ readonly kind: 'keep'; readonly ttlMs: number; readonly sentAt: number } & StandingKey)
  | ({ readonly kind: 'remember'; readonly id: number } & StandingKey)
  | { readonly kind: 'forget'; readonly id: number }
  | { readonly kind: 'renew' | 'stop' };

export type Command =
  | (SessionCommand & { readonly leaseId: bigint })
  /** The event loop of the main thread has turned. */
  | { readonly kind: 'heartbeat' }
  /** Only the knowledge is new. */
  | { readonly kind: 'learn' };

export type ToThread = Command & { readonly knowledge: Knowledge };

export type News =
  | { readonly kind: 'renewed'; readonly renewal: Renewal; readonly answeredAt: number }
  | { readonly kind: 'message'; readonly kv: KeyValue }
  | { readonly kind: 'key-gone'; readonly id: number }
  | { readonly kind: 'new-term' | 'gone' | 'stalled' };

/** `raftTerm` is the highest that the thread had seen by then: of a renewal, the one in which it was answered. */
export type FromThread = News & { readonly leaseId: bigint; readonly raftTerm: bigint };

/** A running thread, real or simulated. Messages keep their order, and both sides read the same clocks. */
export interface Thread {
  /** Arrives also if the event loop of the caller never turns again. */
  send(message: ToThread): void;
  /** Takes the next message that the listener has not had, without a turn of the event loop. */
  receive(): FromThread | undefined;
  /** The listener is not told of this end. */
  terminate(): Promise<void>;
}

export interface ThreadListener {
  message(message: FromThread): void;
  /** It has died, or could not start. */
  ended(error: unknown): void;
}

/** What a thread is started with. */
export interface KeeperSettings {
  /** It gives up all sessions when no heartbeat has come for so long. */
  readonly patienceMs: number;
  readonly timeoutMs: number;
  readonly watchHeartbeatMs: number;
}

/** The listener is not called before this returns. */
export type StartThread = (settings: KeeperSettings, listener: ThreadListener) => Thread;
