import type { Engine } from '../transport/memory/engine.js';
import { etcdError } from '../transport/memory/etcd-error.js';
import { type KeySpan, spanOf } from '../store/model/key-text.js';
import { type KeyRange, type Op, prefix } from '../store/model/operations.js';
import {
  type Calls,
  type KeepAliveCommand,
  type KeepAliveMessage,
  type Method,
  type Stream,
  type StreamListener,
  type Transport,
  TransportError,
  type UnaryOptions,
  type WatchCommand,
  type WatchMessage,
} from '../store/transport.js';
import { deadStream } from './faulty-stream.js';

/**
 * The cluster as one etcd user sees it. It rejects the requests that the user may not make, at the moment
 * when a member would execute them.
 *
 * As in etcd, open watches continue. Renewals on an open stream continue too, as they do before etcd 3.4.42,
 * 3.5.28 and 3.6.9; `Engine.forbiddenLeases` simulates the later versions.
 */
export class AccessControl implements Transport {
  readonly endpoints: readonly string[];
  /** Whether the client's password is out of date, so that it cannot log in. */
  isPasswordStale = false;
  readonly #inner: Transport;
  readonly #engine: Engine;
  readonly #denied = new Map<string, KeySpan>();

  constructor(inner: Transport, engine: Engine) {
    this.endpoints = inner.endpoints;
    this.#inner = inner;
    this.#engine = engine;
  }

  deny(start: string): void {
    this.#denied.set(start, spanOf(prefix(start)));
  }

  /** Undoes `deny` for one prefix, or for all. */
  allow(start?: string): void {
    if (start === undefined) this.#denied.clear();
    else this.#denied.delete(start);
  }

  unary<M extends Method>(
    endpoint: string,
    method: M,
    request: Calls[M]['request'],
    options: UnaryOptions,
  ): Promise<Calls[M]['response']> {
    const rejection = this.#rejection(method, request);
    return rejection ? Promise.reject(rejection) : this.#inner.unary(endpoint, method, request, options);
  }

  watchStream(endpoint: string, listener: StreamListener<WatchMessage>): Stream<WatchCommand> {
    if (this.isPasswordStale) return deadStream(listener, loginFailure());
    // A denied watch is created and canceled, so that its rejection keeps its position among the responses.
    const denied = new Set<bigint>();
    const cancelReason = etcdError('permissionDenied').detail;
    const stream = this.#inner.watchStream(endpoint, {
      message: (message) => {
        const { watchId, created } = message;
        if (!denied.has(watchId)) return listener.message(message);
        if (!created) return;
        stream.send({ kind: 'cancel', watchId });
        listener.message({ ...message, watchId: -1n, canceled: true, cancelReason, events: [] });
      },
      ended: (error) => listener.ended(error),
    });
    return {
      send: (command) => {
        if (command.kind === 'create' && (this.isPasswordStale || this.#isDenied(command.range)))
          denied.add(command.watchId);
        stream.send(command);
      },
      close: () => stream.close(),
    };
  }

  keepAliveStream(endpoint: string, listener: StreamListener<KeepAliveMessage>): Stream<KeepAliveCommand> {
    if (this.isPasswordStale) return deadStream(listener, loginFailure());
    return this.#inner.keepAliveStream(endpoint, listener);
  }

  reset(endpoint: string): void {
    this.#inner.reset(endpoint);
  }

  close(): Promise<void> {
    return this.#inner.close();
  }

  #rejection(method: Method, request: Calls[Method]['request']): TransportError | undefined {
    if (method === 'status' || method === 'leaseTimeToLive') return undefined; // etcd 3.4 checks no token here
    if (this.isPasswordStale) return loginFailure();
    if (this.#denied.size === 0) return undefined;
    const isDenied = this.#rangesOf(method, request).some((range) => this.#isDenied(range));
    return isDenied ? etcdError('permissionDenied') : undefined;
  }

  #rangesOf(method: Method, request: Calls[Method]['request']): readonly KeyRange[] {
    if (isOp(request)) return rangesOf(request);
    if (method !== 'leaseRevoke' || !('id' in request)) return [];
    const { keys } = this.#engine.execute('leaseTimeToLive', { id: request.id, keys: true });
    return keys.map((key) => ({ key }));
  }

  #isDenied(range: KeyRange): boolean {
    const { first, end } = spanOf(range);
    return [...this.#denied.values()].some(
      (span) => (span.end === undefined || first < span.end) && (end === undefined || span.first < end),
    );
  }
}

function isOp(request: object): request is Op {
  return 'kind' in request;
}

/** Returns the ranges that an operation names. etcd checks both branches of a transaction. */
function rangesOf(op: Op): readonly KeyRange[] {
  if (op.kind !== 'txn') return [op.kind === 'put' ? { key: op.key } : op.range];
  return [...op.if.map(({ range }) => range), ...[...op.then, ...op.else].flatMap(rangesOf)];
}

function loginFailure(): TransportError {
  const detail = 'etcdserver: authentication failed, invalid user ID or password';
  return new TransportError('invalid-argument', detail, { neverSent: true, isTemporary: true });
}
