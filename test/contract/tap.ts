import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Op } from '../../src/store/model/operations.js';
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
} from '../../src/store/transport.js';

/** Decides what happens to a write. `send` passes it on to the store. */
export type WriteFault = <Response>(send: () => Promise<Response>) => Promise<Response>;

/** What the store still has to send on a stream. */
interface Outstanding {
  responses: number;
  progressSince: number;
}

interface StreamHooks<Command, Message> {
  readonly onCommand: (command: Command, outstanding: Outstanding) => void;
  readonly onMessage: (message: Message, outstanding: Outstanding) => void;
}

export interface TapOptions {
  /** How long to wait for the response to a progress request, in real time. etcd ignores some of them. */
  readonly progressTimeoutMs: number;
  /** Called when a lease is granted or renewed. */
  readonly onLease: (id: bigint, ttlSeconds: number) => void;
}

/** Ends a retry loop that would otherwise starve the event loop, and with it the test's timeout. */
const maxRequests = 3_000;
const neverAborted = new AbortController().signal;

/** One client's share of a transport. It counts the client's traffic and injects faults, on any store. */
export class Tap implements Transport {
  readonly endpoints: readonly string[];
  /** Requests and watch creations. Heartbeats and renewals depend on time, so they are not counted. */
  requests = 0;
  /** The bytes of keys and values, in both directions. */
  bytes = 0;
  readonly leases: bigint[] = [];
  /** The real time at which the latest watch was created. */
  watchedAt: number = -Infinity;
  /** Called before each request is sent, and before each response or watch message is delivered. */
  onStep: (() => void) | undefined;
  /** Applies to every request that puts or deletes a key. */
  onWrite: WriteFault | undefined;
  /** Applies to every request that grants or revokes a lease. */
  onLeaseWrite: WriteFault | undefined;
  mayDuplicate = false;
  readonly #inner: Transport;
  readonly #options: TapOptions;
  /** The open streams, each with the function that ends it. */
  readonly #streams = new Map<Outstanding, (error: TransportError) => void>();
  #inFlight = 0;

  constructor(inner: Transport, options: TapOptions) {
    this.#options = options;
    this.#inner = inner;
    this.endpoints = inner.endpoints;
  }

  /** Whether the store owes this client a response. */
  get isBusy(): boolean {
    const since = performance.now() - this.#options.progressTimeoutMs;
    return (
      this.#inFlight > 0 ||
      [...this.#streams.keys()].some(
        (outstanding) => outstanding.responses > 0 || outstanding.progressSince > since,
      )
    );
  }

  /** Keeps the tap busy until `promise` settles. */
  async during<T>(promise: Promise<T>): Promise<T> {
    this.#inFlight++;
    try {
      return await promise;
    } finally {
      this.#inFlight--;
    }
  }

  async unary<M extends Method>(
    endpoint: string,
    method: M,
    request: Calls[M]['request'],
    { signal, requireLeader }: UnaryOptions,
  ): Promise<Calls[M]['response']> {
    // A canceled request still completes, so that it cannot reach etcd after a test has looked.
    const send = async (): Promise<Calls[M]['response']> => {
      const options = { signal: neverAborted, requireLeader };
      const result = await this.during(this.#inner.unary(endpoint, method, request, options));
      if (method === 'leaseGrant') this.#granted(result as Calls['leaseGrant']['response']);
      return result;
    };
    await this.#step(signal);
    if (++this.requests > maxRequests)
      throw new Error(`more than ${maxRequests} requests: a loop without backoff`);
    const isLeaseWrite = method === 'leaseGrant' || method === 'leaseRevoke';
    const fault = isLeaseWrite
      ? this.onLeaseWrite
      : 'kind' in request && isWrite(request as Op) && this.onWrite;
    const response = await (fault ? fault(send) : send());
    this.bytes += bytesIn(request) + bytesIn(response);
    await this.#step(signal);
    return response;
  }

  watchStream(endpoint: string, listener: StreamListener<WatchMessage>): Stream<WatchCommand> {
    return this.#open(listener, (tapped) => this.#inner.watchStream(endpoint, tapped), {
      onCommand: ({ kind }, outstanding) => {
        if (kind === 'progress') outstanding.progressSince = performance.now();
        if (kind !== 'create') return;
        outstanding.responses++;
        this.requests++;
      },
      onMessage: (message, outstanding) => {
        this.bytes += bytesIn(message);
        if (message.watchId === -1n) outstanding.progressSince = -Infinity;
        else this.onStep?.();
        if (!message.created) return;
        outstanding.responses--;
        this.watchedAt = performance.now();
      },
    });
  }

  keepAliveStream(endpoint: string, listener: StreamListener<KeepAliveMessage>): Stream<KeepAliveCommand> {
    return this.#open(listener, (tapped) => this.#inner.keepAliveStream(endpoint, tapped), {
      onCommand: (_command, outstanding) => outstanding.responses++,
      onMessage: ({ lease, ttlSeconds }, outstanding) => {
        outstanding.responses--;
        if (ttlSeconds > 0) this.#options.onLease(lease, ttlSeconds);
      },
    });
  }

  /** Ends this client's streams. The connection stays open, because other clients share it. */
  reset(): void {
    for (const end of [...this.#streams.values()])
      end(new TransportError('unavailable', 'the connection was reset'));
  }

  async close(): Promise<void> {
    this.reset();
  }

  #granted({ id, ttlSeconds }: Calls['leaseGrant']['response']): void {
    this.leases.push(id);
    this.#options.onLease(id, ttlSeconds);
  }

  #open<Command, Message>(
    listener: StreamListener<Message>,
    open: (listener: StreamListener<Message>) => Stream<Command>,
    { onCommand, onMessage }: StreamHooks<Command, Message>,
  ): Stream<Command> {
    const outstanding = { responses: 0, progressSince: -Infinity };
    const close = (): void => {
      this.#streams.delete(outstanding);
      stream.close();
    };
    const ended = (error: TransportError): void => {
      close();
      listener.ended(error);
    };
    const stream = open({
      message: (message) => {
        onMessage(message, outstanding);
        if (this.#streams.has(outstanding)) listener.message(message);
      },
      ended,
    });
    this.#streams.set(outstanding, ended);
    const send = (command: Command): void => {
      onCommand(command, outstanding);
      stream.send(command);
    };
    return { send, close };
  }

  async #step(signal: UnaryOptions['signal']): Promise<void> {
    const { onStep } = this;
    if (onStep) {
      // An application cannot interrupt the synchronous code that sends a request.
      await this.during(Promise.resolve());
      onStep();
      await this.during(nextTurn()); // lets the client react while the message is in flight
    }
    if (signal.aborted) throw new TransportError('cancelled', 'the call was canceled');
  }
}

function isWrite(op: Op): boolean {
  return op.kind === 'txn' ? [...op.then, ...op.else].some(isWrite) : op.kind !== 'get';
}

function bytesIn(value: unknown): number {
  if (value instanceof Uint8Array) return value.length;
  if (typeof value !== 'object' || value === null) return 0;
  return Object.values(value).reduce<number>((sum, each) => sum + bytesIn(each), 0);
}
