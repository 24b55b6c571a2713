import { TransportError, type TransportStatus } from '../../store/transport.js';
import type { RequestHeaders } from './calls.js';
import type { Http2Connection, Http2Stream, ReceivedFields, StreamEnd, StreamReceiver } from './http2.js';
import type { ProxyErrors } from './proxy-errors.js';
import { asTransportError, statuses, tooLargeForProxy } from './transport-error.js';
import { Splitter } from './wire/splitter.js';

export interface GrpcCallOptions extends RequestHeaders {
  /** The path that identifies the gRPC method. */
  readonly path: string;
  readonly userAgent: string;
  readonly maxResponseBytes: number;
  readonly proxyErrors: ProxyErrors;
  /** Called if the response came through Envoy. */
  readonly onEnvoy: () => void;
}

export interface GrpcCallListener {
  message(message: Uint8Array): void;
  /**
   * Called exactly once, as the last callback. `error` is undefined if the server completed the call
   * successfully.
   */
  ended(error: TransportError | undefined): void;
}

const contentType = 'application/grpc';

/** A gRPC call on an HTTP/2 connection. */
export class GrpcCall implements StreamReceiver {
  readonly #listener: GrpcCallListener;
  readonly #proxyErrors: ProxyErrors;
  readonly #onEnvoy: () => void;
  readonly #messages: Splitter;
  readonly #stream: Http2Stream;
  #isUnary = false;
  #isDone = false;

  constructor(connection: Http2Connection, options: GrpcCallOptions, listener: GrpcCallListener) {
    const { path, token, requireLeader, userAgent, maxResponseBytes } = options;
    this.#listener = listener;
    this.#proxyErrors = options.proxyErrors;
    this.#onEnvoy = options.onEnvoy;
    this.#messages = new Splitter(maxResponseBytes);
    this.#stream = connection.open(
      {
        ':path': path,
        'content-type': contentType,
        te: 'trailers',
        'user-agent': userAgent,
        ...(token !== undefined && { token }),
        ...(requireLeader && { hasleader: 'true' }),
        'x-envoy-max-retries': '0', // Envoy honors it only from addresses that it treats as internal
      },
      this,
    );
  }

  send(frame: Uint8Array): void {
    if (!this.#isDone) this.#stream.send(frame);
  }

  /** Sends the only message of a unary call. */
  end(frame: Uint8Array): void {
    this.#isUnary = true;
    if (!this.#isDone) this.#stream.end(frame);
  }

  /** Cancels the call. The listener is not called again. */
  cancel(): void {
    if (this.#isDone) return;
    this.#isDone = true;
    this.#stream.reset();
  }

  headers(fields: ReceivedFields): void {
    if (this.#isDone) return;
    if ('x-envoy-upstream-service-time' in fields || String(fields['server']).endsWith('envoy'))
      this.#onEnvoy();
    const status = fields['grpc-status'];
    const code = Number(fields[':status']);
    if (status !== undefined) this.#ended(Number(status), decoded(fields['grpc-message']));
    // On a stream, the limit applies to the sum of all messages, so a new stream may succeed.
    else if (code === 413 && this.#isUnary)
      this.#fail(new TransportError('invalid-argument', tooLargeForProxy));
    else if (code > 200 || !String(fields['content-type']).startsWith(contentType)) {
      const response = `HTTP status ${code}, ${String(fields['content-type'] ?? 'no content type')}`;
      const notEtcd = `the server is not etcd: it responded with ${response}`;
      this.#fail(this.#proxyErrors.outage(response) ?? new TransportError(statusOfHttp(code), notEtcd));
    }
  }

  data(bytes: Uint8Array): void {
    for (const message of this.#complete(bytes)) if (!this.#isDone) this.#listener.message(message);
  }

  closed({ wasRefused, why }: StreamEnd): void {
    this.#fail(
      new TransportError('unavailable', why ?? 'the connection was lost', { neverSent: wasRefused }),
    );
  }

  #complete(bytes: Uint8Array): readonly Uint8Array[] {
    if (this.#isDone) return [];
    try {
      return this.#messages.push(bytes);
    } catch (cause) {
      const { status, detail } = asTransportError(cause);
      this.#fail(new TransportError(status, detail, { cause }));
      return [];
    }
  }

  #ended(code: number, text: string): void {
    this.#isDone = true;
    this.#stream.leave();
    if (code !== 0)
      this.#listener.ended(this.#proxyErrors.classify(new TransportError(statuses[code] ?? 'unknown', text)));
    else if (this.#messages.isWithinMessage)
      this.#listener.ended(new TransportError('internal', 'the response ended in the middle of a message'));
    else this.#listener.ended(undefined);
  }

  #fail(error: TransportError): void {
    if (this.#isDone) return;
    this.cancel();
    this.#listener.ended(error);
  }
}

/** Maps the HTTP status of a proxy or a non-gRPC server to a status, following gRPC's conventions. */
function statusOfHttp(code: number): TransportStatus {
  if (code === 400) return 'internal';
  if (code === 401) return 'unauthenticated';
  if (code === 403) return 'permission-denied';
  if (code === 404) return 'unimplemented';
  return [429, 502, 503, 504].includes(code) ? 'unavailable' : 'unknown';
}

/** Decodes `grpc-message`, in which non-ASCII characters are percent-encoded. */
function decoded(field: ReceivedFields[string]): string {
  const text = String(field ?? '');
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}
