import dns from 'node:dns';
import { isIP } from 'node:net';
import { onTestFinished, vi } from 'vitest';
import { type Runtime, systemRuntime } from '../../../src/base/runtime.js';
import type { EtcdTransportOptions } from '../../../src/transport/etcd/options.js';
import { EtcdTransport } from '../../../src/transport/etcd/transport.js';
import {
  type Calls,
  type KeepAliveMessage,
  type Method,
  type Stream,
  TransportError,
  type WatchCommand,
  type WatchMessage,
} from '../../../src/store/transport.js';
import { ManualRuntime } from '../../store/manual-runtime.js';
import { guardMs } from '../../support/rig/timeouts.js';

type Request<M extends Method> = Calls[M]['request'];
type Response<M extends Method> = Calls[M]['response'];

/** A transport to one endpoint, with defaults for the arguments that most tests do not need. */
export class Client implements AsyncDisposable {
  readonly transport: EtcdTransport;
  readonly endpoint: string;

  constructor(endpoint: string, options: Partial<EtcdTransportOptions> = {}) {
    this.endpoint = endpoint;
    this.transport = new EtcdTransport({
      endpoints: [endpoint],
      runtime: systemRuntime,
      dialTimeoutMs: guardMs,
      ...options,
    });
  }

  call<M extends Method>(
    method: M,
    request: Request<M>,
    signal: AbortSignal = AbortSignal.timeout(guardMs),
  ): Promise<Response<M>> {
    return this.transport.unary(this.endpoint, method, request, { signal, requireLeader: false });
  }

  /** Makes a call that is expected to fail, and returns its error. */
  async failure<M extends Method>(
    method: M,
    request: Request<M>,
    signal?: AbortSignal,
  ): Promise<TransportError> {
    return errorOf(this.call(method, request, signal));
  }

  /** Like `failure`, for an administration call, which uses grpc-js. */
  adminFailure(): Promise<TransportError> {
    const options = { signal: AbortSignal.timeout(guardMs), requireLeader: false };
    return errorOf(this.transport.admin.unary(this.endpoint, 'maintenance.status', {}, options));
  }

  watch(): Recorded<WatchMessage, Stream<WatchCommand>> {
    return record((listener) => this.transport.watchStream(this.endpoint, listener));
  }

  keepAlive(): Recorded<KeepAliveMessage, ReturnType<EtcdTransport['keepAliveStream']>> {
    return record((listener) => this.transport.keepAliveStream(this.endpoint, listener));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.transport.close();
  }
}

/** A stream, with the messages and errors that it has delivered. */
export interface Recorded<Message, S> {
  readonly stream: S;
  readonly messages: Message[];
  readonly endErrors: TransportError[];
}

type Listener<Message> = { message(message: Message): void; ended(error: TransportError): void };

function record<Message, S>(open: (listener: Listener<Message>) => S): Recorded<Message, S> {
  const messages: Message[] = [];
  const endErrors: TransportError[] = [];
  const stream = open({
    message: (message) => messages.push(message),
    ended: (error) => endErrors.push(error),
  });
  return { stream, messages, endErrors };
}

export async function errorOf(promise: Promise<unknown>): Promise<TransportError> {
  const error: unknown = await promise.then(
    () => new Error('it did not fail'),
    (reason: unknown) => reason,
  );
  if (error instanceof TransportError) return error;
  throw error;
}

/** Builds a command that watches one range, with defaults for the fields that most tests do not need. */
export function watchOf(
  watchId: bigint,
  range: { key: Uint8Array; end?: Uint8Array },
  more: Partial<Extract<WatchCommand, { kind: 'create' }>> = {},
): WatchCommand {
  return { kind: 'create', watchId, range, startRevision: 0n, prevKv: false, exclude: [], ...more };
}

/** A runtime for real sockets whose timers fire only when the test advances `clock`. */
export function manualTimers(): { runtime: Runtime; clock: ManualRuntime } {
  const clock = new ManualRuntime();
  return { runtime: { ...systemRuntime, setTimer: clock.setTimer.bind(clock) }, clock };
}

/** Makes every DNS lookup fail for the rest of the test, without using the system resolver. */
export function failLookups(): void {
  const lookup = (host: string, _options: unknown, done: (error: Error) => void): void =>
    process.nextTick(done, Object.assign(new Error(`getaddrinfo ENOTFOUND ${host}`), { code: 'ENOTFOUND' }));
  const spy = vi.spyOn(dns, 'lookup').mockImplementation(lookup as never);
  onTestFinished(() => spy.mockRestore());
}

/** Makes every name resolve to these addresses for the rest of the test, without the system resolver. */
export function resolveTo(addresses: readonly string[]): void {
  const found = (): object[] => addresses.map((address) => ({ address, family: isIP(address) }));
  const lookup = (_host: string, _options: unknown, done: (error: null, all: object[]) => void): void =>
    process.nextTick(done, null, found());
  const spies = [
    vi.spyOn(dns, 'lookup').mockImplementation(lookup as never),
    vi.spyOn(dns.promises, 'lookup').mockImplementation((() => Promise.resolve(found())) as never), // grpc-js
  ];
  onTestFinished(() => spies.forEach((spy) => spy.mockRestore()));
}
