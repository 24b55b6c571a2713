import type { Signal } from '../base/cancellation.js';
import { serializable } from '../base/serializable.js';
import type { AdminCalls, AdminMethod, SnapshotPiece } from './admin/admin-calls.js';
import type { GetOp, KeyRange, PutOp, RemoveOp, TxnOp } from './model/operations.js';
import type {
  WithHeader,
  GetResult,
  Header,
  PutResult,
  RemoveResult,
  StoreEvent,
  TxnResult,
} from './model/results.js';

/**
 * The only interface to the network. A transport just sends plain objects to a given endpoint and returns the
 * responses. All policy is implemented once, in the layer above: endpoint selection, retries, error
 * classification and watch resumption.
 */
export interface Transport {
  /** The endpoints that requests can be sent to. Never empty. */
  readonly endpoints: readonly string[];
  /** Whether requests are made as a user whose permissions the server checks. @default false */
  readonly hasUser?: boolean;
  /**
   * Whether a proxy may send a request several times and return only the last response. A failed comparison
   * then does not prove that nothing was written. @default false
   */
  readonly mayDuplicate?: boolean;
  /**
   * Returns whether a request to the endpoint would be sent immediately. Omitted by transports that have no
   * connections.
   */
  isConnected?(endpoint: string): boolean;
  /**
   * Returns an object that identifies the connection that a request to the endpoint would use now, or
   * undefined if no request can be sent. Omitted by transports that have no connections.
   *
   * @internal
   */
  connectionTo?(endpoint: string): object | undefined;
  /**
   * Sends a request once, without retries. Rejects only with `TransportError`. When `signal` aborts, it
   * rejects promptly with the status `cancelled`, but the request may still be applied.
   */
  unary<M extends Method>(
    endpoint: string,
    method: M,
    request: Calls[M]['request'],
    options: UnaryOptions,
  ): Promise<Calls[M]['response']>;
  /**
   * Opens a watch stream. Never throws, and never calls the listener synchronously. A failure, or a normal
   * close by the server, is reported once through `ended`.
   */
  watchStream(endpoint: string, listener: StreamListener<WatchMessage>): Stream<WatchCommand>;
  keepAliveStream(endpoint: string, listener: StreamListener<KeepAliveMessage>): Stream<KeepAliveCommand>;
  /**
   * Drops the connection to an unresponsive endpoint. Calls in flight fail as `unavailable`, and the next
   * call reconnects. The other endpoints are treated as by `redial`.
   */
  reset(endpoint: string): void;
  /**
   * Makes the next call open a new connection, and lets calls in flight complete. Omitted by transports that
   * have no connections.
   */
  redial?(endpoint: string): void;
  /**
   * Aborts all calls and streams with the status `cancelled`, and releases all sockets and timers.
   * Idempotent.
   */
  close(): Promise<void>;
  /** The administration interface. Omitted if there is no cluster to administer. */
  readonly admin?: AdminTransport;
}

/** The part of a transport that administers a cluster. Closing the transport also aborts these calls. */
export interface AdminTransport {
  /**
   * Loads the code that requests need. Never rejects: if loading fails, so does every request.
   *
   * @internal
   */
  load?(): Promise<void>;
  /** Sends an administration request, with the same guarantees as `Transport.unary`. */
  unary<M extends AdminMethod>(
    endpoint: string,
    method: M,
    request: AdminCalls[M]['request'],
    options: UnaryOptions,
  ): Promise<AdminCalls[M]['response']>;
  /**
   * Streams the database of a member in order, with backpressure. Throws only `TransportError`, with the
   * status `cancelled` if `signal` aborts. The consumer must detect a stream that ends early without an
   * error.
   */
  snapshot(endpoint: string, signal: AbortSignal): AsyncGenerator<SnapshotPiece, void, undefined>;
  /**
   * Allows requests and streams to an additional endpoint.
   *
   * @throws TypeError if the endpoint is invalid
   */
  admit(endpoint: string): void;
}

export interface UnaryOptions {
  readonly signal: Signal;
  /**
   * Whether an etcd member that cannot reach a Raft leader should reject the request immediately instead of
   * waiting for a leader.
   */
  readonly requireLeader: boolean;
  /**
   * Whether to log in only if etcd rejects the request without a token.
   *
   * @internal
   */
  readonly defersLogin?: boolean;
}

/**
 * A bidirectional stream. Streams always require a leader, so a partitioned member closes them after about
 * three election timeouts.
 */
export interface Stream<Command> {
  /** Sends a command. Commands are sent in order. Does nothing after the stream has ended. */
  send(command: Command): void;
  /** Closes the stream from the client side. The listener is not called after this returns. */
  close(): void;
}

export interface StreamListener<Message> {
  message(message: Message): void;
  ended(error: TransportError): void;
  /**
   * Called if the member is shutting down, to send the last commands. The stream ends after their responses,
   * or immediately without this method.
   *
   * @internal
   */
  stopping?(): void;
}

/** The request and response types of each unary method. */
export interface Calls {
  get: { request: GetOp; response: WithHeader<GetResult> };
  put: { request: PutOp; response: WithHeader<PutResult> };
  remove: { request: RemoveOp; response: WithHeader<RemoveResult> };
  txn: { request: TxnOp; response: WithHeader<TxnResult> };
  compact: {
    request: { readonly revision: bigint; readonly physical: boolean };
    response: { readonly header: Header };
  };
  /** If `id` is 0n, the server chooses the id. */
  leaseGrant: {
    request: { readonly id: bigint; readonly ttlSeconds: number };
    response: { readonly header: Header; readonly id: bigint; readonly ttlSeconds: number };
  };
  leaseRevoke: { request: { readonly id: bigint }; response: { readonly header: Header } };
  /** If the lease does not exist, `ttlSeconds` is -1 and no error is reported. */
  leaseTimeToLive: {
    request: { readonly id: bigint; readonly keys: boolean };
    response: {
      readonly header: Header;
      readonly id: bigint;
      /** The remaining time in seconds. */
      readonly ttlSeconds: number;
      readonly grantedTtlSeconds: number;
      readonly keys: readonly Uint8Array[];
    };
  };
  leaseList: {
    request: Readonly<Record<string, never>>;
    response: { readonly header: Header; readonly leases: readonly bigint[] };
  };
  status: {
    request: Readonly<Record<string, never>>;
    response: {
      readonly header: Header;
      readonly version: string;
      readonly dbSizeBytes: bigint;
      /** See `MemberStatus`. */
      readonly dbSizeInUseBytes?: bigint;
      /** See `MemberStatus`. */
      readonly dbSizeQuotaBytes?: bigint;
      /** The member id of the leader, or 0n if this member does not know of a leader. */
      readonly leader: bigint;
    };
  };
}

/** The name of a request to etcd, such as `txn`. */
export type Method = keyof Calls;

export interface WatchRequest {
  readonly kind: 'create';
  /** An id chosen by the client. It must be greater than 0, and is never reused on a stream. */
  readonly watchId: bigint;
  readonly range: KeyRange;
  /** The first revision to deliver, or 0n to deliver only future events. */
  readonly startRevision: bigint;
  readonly prevKv: boolean;
  readonly exclude: readonly ('put' | 'delete')[];
}

export type WatchCommand =
  | WatchRequest
  | { readonly kind: 'cancel'; readonly watchId: bigint }
  /** Requests a message that contains only a header, which serves as a heartbeat. */
  | { readonly kind: 'progress' };

export interface WatchMessage {
  readonly header: Header;
  /**
   * The id of the watch. It is -1n in the response to `progress`, and for a rejected creation (observed on
   * etcd 3.4.23).
   */
  readonly watchId: bigint;
  readonly created: boolean;
  readonly canceled: boolean;
  readonly cancelReason: string;
  /** If not 0n, the watch was canceled because it requested revisions older than this one. */
  readonly compactRevision: bigint;
  /** The events in order. All events of a revision arrive in the same message. */
  readonly events: readonly StoreEvent[];
}

export interface KeepAliveCommand {
  readonly lease: bigint;
}

export interface KeepAliveMessage {
  readonly header: Header;
  readonly lease: bigint;
  /** The renewed TTL in seconds. A value of 0 or less means that the lease does not exist. */
  readonly ttlSeconds: number;
}

/** The canonical gRPC status names, as used by etcd. */
export type TransportStatus =
  | 'cancelled'
  | 'unknown'
  | 'invalid-argument'
  | 'deadline-exceeded'
  | 'not-found'
  | 'already-exists'
  | 'permission-denied'
  | 'resource-exhausted'
  | 'failed-precondition'
  | 'aborted'
  | 'out-of-range'
  | 'unimplemented'
  | 'internal'
  | 'unavailable'
  | 'data-loss'
  | 'unauthenticated';

export class TransportError extends Error {
  static {
    serializable(this.prototype);
  }

  override readonly name = 'TransportError';
  readonly status: TransportStatus;
  /** The server's original message, which `store/request/outcome.ts` uses to classify the error. */
  readonly detail: string;
  /** Whether the request definitely never left this process, for example because there was no connection. */
  readonly neverSent: boolean;
  /** Set if the credentials come from a function that may yet return valid ones. */
  declare readonly isTemporary?: true;

  /** Also matches errors from another copy of this package, because copies share in-memory engines. */
  static override [Symbol.hasInstance](value: unknown): value is TransportError {
    return value instanceof Error && value.name === 'TransportError' && 'neverSent' in value;
  }

  constructor(
    status: TransportStatus,
    detail: string,
    {
      neverSent = false,
      isTemporary,
      cause,
    }: { neverSent?: boolean; isTemporary?: boolean; cause?: unknown } = {},
  ) {
    super(`${status}: ${detail}`, { cause });
    this.status = status;
    this.detail = detail;
    this.neverSent = neverSent;
    if (isTemporary) this.isTemporary = true;
  }
}
