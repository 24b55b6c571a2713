import {
  createServer,
  type Http2Server,
  type IncomingHttpHeaders,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2';
import type { Socket } from 'node:net';

import { systemRuntime } from '../base/runtime.js';
import { asTransportError, statuses } from '../transport/etcd/transport-error.js';
import { Splitter } from '../transport/etcd/wire/splitter.js';
import { framePrefixBytes } from '../transport/etcd/wire/writer.js';
import { TransportError } from '../store/transport.js';
import { ResponseQueue, type Flushed } from './response-queue.js';
import type { RpcCaller, Requests, Rpc } from './rpc.js';

/** etcd's default limit: 1.5 MiB for the request plus 512 KiB of gRPC overhead. */
const maxRequestBytes = 2 * 1024 * 1024;
/** The receive window for flow control, both per stream and per connection. */
const windowBytes = 8 * 1024 * 1024;
/** The largest value that Node accepts for a limit on stream resets. */
const unlimited = 2 ** 32 - 1;
/** Node closes a connection with 5,000 unsent frames. The rest is for the calls that have already started. */
const maxUnsentFrames = 1_000;
const backlogPollMs = 10;
const contentType = 'application/grpc';

/** Serves gRPC over HTTP/2 without TLS, on sockets accepted by the caller. */
export class GrpcHandler {
  readonly #server: Http2Server;
  readonly #sessions = new Set<ServerHttp2Session>();

  constructor(rpcs: readonly Rpc[], flushed: Flushed) {
    const byPath = new Map(rpcs.map((rpc) => [rpc.path, rpc]));
    this.#server = createServer({
      settings: { initialWindowSize: windowBytes },
      // With the default memory limit, Node refuses new streams while large responses are being sent.
      maxSessionMemory: Number.MAX_SAFE_INTEGER,
      // By default, Node closes the connection of a client that cancels 1,000 calls. etcd has no such limit.
      streamResetBurst: unlimited,
      streamResetRate: unlimited,
    });
    this.#server.on('session', (session) => {
      this.#sessions.add(session);
      session.setLocalWindowSize(windowBytes);
      session.on('error', () => {}); // 'close' is emitted too
      session.on('close', () => this.#sessions.delete(session));
    });
    this.#server.on('sessionError', () => {});
    this.#server.on('stream', (stream: ServerHttp2Stream, headers) => {
      stream.on('error', () => {}); // 'close' is emitted too
      whenNoBacklog(stream, () => serveCall(stream, headers, byPath, flushed));
    });
  }

  /** @param socket an unread socket; the caller must unshift any bytes that it has read */
  accept(socket: Socket): void {
    this.#server.emit('connection', socket);
  }

  /** Stops accepting calls. Each connection closes when its calls in flight finish. */
  finish(): void {
    for (const session of this.#sessions) session.close();
  }
}

/**
 * Delays a call while its connection has many unsent frames, and drops it if it is canceled by then. Node keeps
 * reading while a write is blocked, and a client that cancels calls sends new ones without waiting for responses.
 * Node has no event for the end of such a backlog.
 */
function whenNoBacklog(stream: ServerHttp2Stream, serve: () => void): void {
  if (stream.closed) return;
  if ((stream.session?.state.outboundQueueSize ?? 0) < maxUnsentFrames) serve();
  else systemRuntime.setTimer(backlogPollMs, () => whenNoBacklog(stream, serve), { background: true });
}

function serveCall(
  stream: ServerHttp2Stream,
  headers: IncomingHttpHeaders,
  rpcs: ReadonlyMap<string, Rpc>,
  flushed: Flushed,
): void {
  if (!headers['content-type']?.startsWith(contentType)) {
    stream.respond({ ':status': 415 }, { endStream: true });
    return;
  }
  const path = String(headers[':path']);
  const rpc = rpcs.get(path);
  if (rpc) new Call(stream, rpc, flushed).start();
  else sendEnd(stream, new TransportError('unimplemented', unknownCall(path, [...rpcs.keys()])));
}

/** Returns the same text as Go's gRPC server, like the other errors in this file. */
function unknownCall(path: string, known: readonly string[]): string {
  const [, service = '', method = ''] = path.split('/');
  if (!known.some((each) => each.startsWith(`/${service}/`))) return `unknown service ${service}`;
  return `unknown method ${method} for service ${service}`;
}

class Call implements RpcCaller<object> {
  readonly #stream: ServerHttp2Stream;
  readonly #rpc: Rpc;
  readonly #responses: ResponseQueue;
  readonly #disconnected = new AbortController();
  readonly #messages = new Splitter(
    maxRequestBytes,
    (bytes) => `grpc: received message larger than max (${bytes} vs. ${maxRequestBytes})`,
  );
  #isEnded = false;

  constructor(stream: ServerHttp2Stream, rpc: Rpc, flushed: Flushed) {
    this.#stream = stream;
    this.#rpc = rpc;
    this.#responses = new ResponseQueue(flushed, (error) => {
      this.#isEnded = true;
      sendEnd(stream, error);
    });
  }

  get signal(): AbortSignal {
    return this.#disconnected.signal;
  }

  start(): void {
    const requests = this.#rpc.serve(this);
    this.#stream.on('close', () => {
      this.#isEnded = true;
      this.#disconnected.abort();
    });
    // Always drain the stream, or the connection stalls.
    this.#stream.on('data', (chunk: Buffer) => {
      if (!this.#isEnded) this.#receive(chunk, requests);
    });
    this.#stream.on('end', () => {
      if (!this.#isEnded) requests.end();
    });
  }

  send(response: object): void {
    if (this.#isEnded) return;
    const frame = frameOf(this.#rpc.toBinary(response));
    this.#responses.add(() => {
      if (this.#stream.closed || this.#stream.writableEnded) return;
      if (!this.#stream.headersSent)
        this.#stream.respond({ ':status': 200, 'content-type': contentType }, { waitForTrailers: true });
      this.#stream.write(frame);
    });
  }

  end(error?: TransportError): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#responses.add(() => sendEnd(this.#stream, error));
  }

  #receive(chunk: Buffer, requests: Requests<object>): void {
    try {
      for (const message of this.#messages.push(chunk)) requests.message(this.#rpc.fromBinary(message));
    } catch (error) {
      this.end(asTransportError(error));
    }
  }
}

/** Prefixes a message with a zero byte, which means "not compressed", and its length. */
function frameOf(message: Uint8Array): Buffer {
  const frame = Buffer.concat([new Uint8Array(framePrefixBytes), message]);
  frame.writeUInt32BE(message.length, 1);
  return frame;
}

function sendEnd(stream: ServerHttp2Stream, error: TransportError | undefined): void {
  if (stream.closed || stream.writableEnded) return;
  const trailers = {
    'grpc-status': error ? statuses.lastIndexOf(error.status) : 0,
    'grpc-message': error ? percentEncoded(error.detail) : '',
  };
  if (stream.headersSent) {
    stream.on('wantTrailers', () => stream.sendTrailers(trailers));
    stream.end();
  } else {
    stream.respond({ ':status': 200, 'content-type': contentType, ...trailers }, { endStream: true });
  }
}

/** Percent-encodes the percent sign and all characters other than printable ASCII. */
function percentEncoded(text: string): string {
  return text.replace(/[^ -$&-~]+/g, encodeURIComponent);
}
