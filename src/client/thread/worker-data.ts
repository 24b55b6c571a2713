import type { MessagePort } from 'node:worker_threads';
import type { EtcdTransportOptions } from '../../transport/etcd/options.js';
import type { TlsOptions } from '../../transport/etcd/tls.js';
import type { RenewerSettings } from '../../core/session/thread-protocol.js';

/** The options that may be functions, which only the main thread can call. */
export interface Secrets {
  readonly password: string;
  readonly tls: TlsOptions;
}

export interface WorkerData {
  /**
   * The port for session messages. Everything else uses the worker's own port, including updates of the
   * `Secrets`.
   */
  readonly port: MessagePort;
  readonly settings: RenewerSettings;
  readonly clockOriginMs: number;
  /** The transport options, except for those that are functions. */
  readonly options: Omit<EtcdTransportOptions, 'runtime'>;
  readonly functions: readonly (keyof Secrets)[];
  readonly secrets: Partial<Secrets>;
}

export type ToWorker =
  | { readonly kind: 'secrets'; readonly latest: Partial<Secrets> }
  /** The main thread's `sharedClockMs`, in response to a request. */
  | { readonly kind: 'clock'; readonly ms: number };

export type FromWorker =
  | { readonly kind: 'ready' }
  | { readonly kind: 'clock' }
  | { readonly kind: 'read'; readonly name: keyof Secrets }
  /** Forwards a retry event, because diagnostics channels do not cross threads. */
  | { readonly kind: 'retry'; readonly what: string; readonly attempt: number; readonly error: string };
