import { isUint8Array } from 'node:util/types';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { whenAborted } from '../../base/cancellation.js';
import { systemRuntime, type Timer } from '../../base/runtime.js';
import { closeSignalOf } from './event-stream.js';
import { bodyConsumedError } from './requests.js';
import { errorResponse } from './responses.js';

/**
 * How long a client has to read the rest of a closed event stream. Without a limit, a client that has stopped
 * reading would keep its connection open, and the HTTP server could not close.
 */
const flushTimeoutMs = 1_000;

export type FetchHandler = (request: Request) => Promise<Response>;

/** A request with the fields of Express, which strips the mount path from `url` and may parse the body. */
type Incoming = IncomingMessage & { readonly originalUrl?: string; readonly body?: unknown };

/** Adapts a Fetch API handler to `node:http`. */
export function nodeListener(
  handle: FetchHandler,
): (incoming: IncomingMessage, outgoing: ServerResponse) => void {
  const respond = async (incoming: Incoming): Promise<Response> => handle(requestOf(incoming));
  return (incoming, outgoing) => {
    respond(incoming)
      .catch(errorResponse)
      .then((response) => send(response, outgoing))
      .catch(() => outgoing.destroy()); // The client has disconnected.
  };
}

function requestOf(incoming: Incoming): Request {
  const { method = 'GET', url = '/', originalUrl = url } = incoming;
  const headers = new Headers();
  for (const [name, value] of Object.entries(incoming.headers))
    if (!name.startsWith(':')) headers.set(name, String(value));
  const body = method === 'POST' ? bodyOf(incoming) : null;
  // Only the path and the query are used. The host is read from the Host header.
  return new Request(`http://localhost${originalUrl}`, { method, headers, body, duplex: 'half' });
}

function bodyOf(incoming: Incoming): string | Uint8Array | AsyncIterable<Uint8Array> {
  // An oversized body is not read completely. The socket must stay open for the error response.
  if (!incoming.readableEnded) return incoming.iterator({ destroyOnReturn: false });
  if (incoming.body === undefined && incoming.readableDidRead) return consumedBody();
  const { body = '' } = incoming;
  return typeof body === 'string' || isUint8Array(body) ? body : JSON.stringify(body);
}

/** Returns a body that fails when it is read, so that the security checks still come first. */
function consumedBody(): ReadableStream<Uint8Array> {
  const error = bodyConsumedError(
    'Turn off body parsing for this route (in Fastify, with addContentTypeParser), ' +
      'or assign the parsed body to the `body` property of the request that you pass to ui.listener.',
  );
  return new ReadableStream({ start: (stream) => stream.error(error) });
}

async function send(response: Response, outgoing: ServerResponse): Promise<void> {
  const { status, headers, body } = response;
  // `pipeline` misses a client that has already disconnected, and a bulk action stops only if its body is canceled.
  if (outgoing.destroyed) return body?.cancel();
  outgoing.writeHead(status, Object.fromEntries(headers));
  if (body === null) {
    outgoing.end();
    return;
  }
  const closed = closeSignalOf(response);
  let timeout: Timer | undefined;
  const startTimeout = (): void => {
    timeout = systemRuntime.setTimer(flushTimeoutMs, () => outgoing.destroy());
  };
  const unsubscribe = closed && whenAborted(closed, startTimeout);
  try {
    await pipeline(Readable.fromWeb(body), outgoing);
  } finally {
    unsubscribe?.();
    timeout?.cancel();
  }
}
