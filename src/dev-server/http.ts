import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';

import type { Engine } from '../transport/memory/engine.js';
import { TransportError } from '../store/transport.js';
import type { Flushed } from './response-queue.js';
import { sendError, serveJson } from './gateway.js';
import type { Rpc } from './rpc.js';

/** Serves etcd's HTTP endpoints and JSON gateway, on sockets accepted by the caller. */
export class HttpHandler {
  readonly #server: Server;

  constructor(engine: Engine, rpcs: readonly Rpc[], flushed: Flushed) {
    const byPath = new Map(rpcs.flatMap((rpc) => rpc.httpPaths.map((path) => [path, rpc] as const)));
    this.#server = createServer((request, response) => {
      // Avoid `new URL`, which throws on input that any client can send, such as `//`.
      const [path = '', query = ''] = (request.url ?? '').split('?', 2);
      const rpc = byPath.get(path);
      const page = path.startsWith('/') ? pages[path] : undefined;
      if (isFromWebsite(request)) forbid(response);
      else if (rpc && request.method === 'POST') void serveJson(rpc, request, response, flushed);
      else if (rpc) sendError(response, new TransportError('unimplemented', 'Method Not Allowed'));
      else if (page) sendPage(response, page(engine, new URLSearchParams(query)));
      else sendPage(response, { status: 404, text: '404 page not found\n' });
    });
  }

  /** @param socket an unread socket; the caller must unshift any bytes that it has read */
  accept(socket: Socket): void {
    this.#server.emit('connection', socket);
  }

  finish(): void {
    this.#server.closeIdleConnections();
  }
}

interface Page {
  readonly status?: number;
  readonly type?: string;
  readonly text: string;
}

const json = 'application/json';

const pages: Readonly<Record<string, (engine: Engine, query: URLSearchParams) => Page>> = {
  '/version': (engine) => {
    const { version } = engine.execute('status', {});
    const line = version.replace(/\d+$/, '0');
    return { type: json, text: JSON.stringify({ etcdserver: version, etcdcluster: line, storage: line }) };
  },
  '/health': ({ noSpace }, query) => {
    const isUnhealthy = noSpace && !query.getAll('exclude').includes('NOSPACE');
    const text = JSON.stringify({ health: String(!isUnhealthy), reason: isUnhealthy ? 'ALARM NOSPACE' : '' });
    return { status: isUnhealthy ? 503 : 200, type: json, text };
  },
  '/livez': (_, query) => healthCheckPage(['serializable_read'], query),
  '/readyz': (_, query) =>
    healthCheckPage(['data_corruption', 'serializable_read', 'linearizable_read', 'non_learner'], query),
  '/metrics': (engine) => ({ type: 'text/plain; version=0.0.4', text: metrics(engine) }),
};

/** Builds a health check response. Every check passes if the server can respond at all. */
function healthCheckPage(names: readonly string[], query: URLSearchParams): Page {
  const details = query.has('verbose') ? names.map((name) => `[+]${name} ok\n`) : [];
  return { text: `${details.join('')}ok\n` };
}

/** Returns a subset of etcd's metrics, under the same names. */
function metrics(engine: Engine): string {
  const { header, version, dbSizeBytes } = engine.execute('status', {});
  const gauges = {
    etcd_server_has_leader: 1,
    etcd_server_is_leader: 1,
    [`etcd_server_version{server_version="${version}"}`]: 1,
    etcd_debugging_mvcc_current_revision: header.revision,
    etcd_debugging_mvcc_compact_revision: engine.compactedRevision,
    etcd_mvcc_db_total_size_in_bytes: dbSizeBytes,
    process_resident_memory_bytes: process.memoryUsage.rss(),
  };
  const lines = Object.entries(gauges).map(([name, value]) => {
    const [family] = name.split('{');
    return `# TYPE ${family} gauge\n${name} ${value}\n`;
  });
  return lines.join('');
}

function sendPage(
  response: ServerResponse,
  { status = 200, type = 'text/plain; charset=utf-8', text }: Page,
): void {
  response.writeHead(status, { 'content-type': type }).end(text);
}

/**
 * Detects a request from a non-local web page. Any page open in a browser on this machine can send requests
 * here, even though it cannot read the responses.
 */
function isFromWebsite({ headers: { origin } }: IncomingMessage): boolean {
  if (origin === undefined) return false;
  return !/^https?:\/\/(localhost|127\.0\.0\.1|\[::1\])(:\d+)?$/.test(origin);
}

function forbid(response: ServerResponse): void {
  const why = 'conclave dev rejects requests from websites. Only pages served from localhost may call it';
  sendError(response, new TransportError('permission-denied', why));
}
