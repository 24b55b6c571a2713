import type { IncomingMessage, ServerResponse } from 'node:http';
import type { JsonValue } from '@bufbuild/protobuf';

import { readUpTo } from '../base/read-up-to.js';
import { errorMessage } from '../base/thrown.js';
import { asTransportError, statuses } from '../transport/etcd/transport-error.js';
import { TransportError, type TransportStatus } from '../store/transport.js';
import { ResponseQueue, type Flushed } from './response-queue.js';
import type { Requests, Rpc } from './rpc.js';

/** The limit for a JSON body. etcd accepts 1.5 MiB, and base64 encoding makes the data larger. */
const maxBodyBytes = 3 * 1024 * 1024;

const httpStatuses: Readonly<Partial<Record<TransportStatus, number>>> = {
  cancelled: 408,
  'invalid-argument': 400,
  'deadline-exceeded': 504,
  'not-found': 404,
  'already-exists': 409,
  'permission-denied': 403,
  unauthenticated: 401,
  'resource-exhausted': 429,
  'failed-precondition': 400,
  aborted: 409,
  'out-of-range': 400,
  unimplemented: 501,
  unavailable: 503,
};

/**
 * Serves a JSON call like etcd's gateway, as in `curl -d '{"key":"Zm9v"}' http://127.0.0.1:2379/v3/kv/range`.
 */
export async function serveJson(
  rpc: Rpc,
  request: IncomingMessage,
  response: ServerResponse,
  flushed: Flushed,
): Promise<void> {
  const fail = (error: TransportError): void => {
    if (response.headersSent) response.end();
    else sendError(response, error);
  };
  try {
    const messages = messagesIn(await bodyOf(request), rpc);
    const requests = startCall(rpc, response, new ResponseQueue(flushed, fail), fail);
    for (const message of messages) requests.message(message);
    requests.end();
  } catch (error) {
    fail(asTransportError(error));
  }
}

export function sendError(response: ServerResponse, { status, detail }: TransportError): void {
  const code = statuses.lastIndexOf(status);
  response.writeHead(httpStatuses[status] ?? 500, { 'content-type': 'application/json' });
  response.end(JSON.stringify({ error: detail, code, message: detail }));
}

function startCall(
  rpc: Rpc,
  response: ServerResponse,
  responses: ResponseQueue,
  fail: (error: TransportError) => void,
): Requests<object> {
  const disconnected = new AbortController();
  response.on('close', () => disconnected.abort());
  return rpc.serve({
    signal: disconnected.signal,
    send: (message) => {
      const json = rpc.toJson(message);
      const text = rpc.isStream ? `${JSON.stringify({ result: json })}\n` : JSON.stringify(json);
      responses.add(() => {
        if (!response.headersSent) response.writeHead(200, { 'content-type': 'application/json' });
        response.write(text);
      });
    },
    end: (error) =>
      responses.add(() => {
        if (error) fail(error);
        else response.end();
      }),
  });
}

async function bodyOf(request: IncomingMessage): Promise<string> {
  const body = await readUpTo(request, maxBodyBytes);
  if (body) return body.toString();
  throw new TransportError(
    'resource-exhausted',
    `the request body exceeds the limit of ${maxBodyBytes} bytes`,
  );
}

function messagesIn(body: string, rpc: Rpc): readonly object[] {
  try {
    return parse(body).map((json) => rpc.fromJson(json));
  } catch (error) {
    throw error instanceof TransportError
      ? error
      : new TransportError('invalid-argument', errorMessage(error));
  }
}

/**
 * Parses a request body. Multiple messages are separated by newlines, and an empty body is an empty message.
 */
function parse(body: string): readonly JsonValue[] {
  if (body.trim() === '') return [{}];
  try {
    return [parseExactly(body)];
  } catch (error) {
    const lines = body.split('\n').filter((line) => line.trim() !== '');
    if (lines.length < 2) throw error;
    return lines.map(parseExactly);
  }
}

/** Keeps the digits of a large integer, such as a lease ID without quotes, which JavaScript would round. */
function parseExactly(text: string): JsonValue {
  if (!/\d{16}/.test(text)) return JSON.parse(text) as JsonValue; // a reviver is slow, and recursive
  return JSON.parse(text, (_key, value: unknown, { source }) =>
    typeof value === 'number' && !Number.isSafeInteger(value) ? source : value,
  ) as JsonValue;
}
