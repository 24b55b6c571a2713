import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, isIPv6 } from 'node:net';
import type { Conclave } from '../../index.js';
import { nodeListener } from './node-listener.js';
import { preloadModules } from './preload.js';
import { HttpError } from './responses.js';
import { dataRouteOf, Routes, type RoutesOptions } from './ui.js';

export interface UiServerOptions extends RoutesOptions {
  readonly host: string;
  readonly port: number;
  /** The access token. Without it, only requests whose Host header is a loopback address are served. */
  readonly token?: string | (() => string);
  /** Serves `/metrics` without the token to requests whose Host header is a loopback address. @default false */
  readonly hasOpenMetrics?: boolean;
}

export interface UiServer {
  readonly url: string;
  close(): Promise<void>;
}

/** Starts the HTTP server of `conclave ui`. @throws the error of Node's `server.listen` */
export async function serveUi(
  conclave: Conclave,
  { host, port, token, hasOpenMetrics = false, ...options }: UiServerOptions,
): Promise<UiServer> {
  const ui = new Routes(conclave, options);
  const server = createServer(
    nodeListener(async (request) => {
      const route = dataRouteOf(request);
      const isOpen = route === undefined || (route === 'metrics' && hasOpenMetrics && isForLoopback(request));
      if (token === undefined) checkHost(request);
      else if (!isOpen) checkToken(request, typeof token === 'string' ? token : token());
      return ui.fetch(request);
    }),
  );
  await preloadModules(conclave);
  await once(server.listen(port, host), 'listening');
  return {
    url: `http://${isIPv6(host) ? `[${host}]` : host}:${(server.address() as AddressInfo).port}/`,
    async close() {
      const closed = once(server.close(), 'close');
      await ui.close();
      server.closeAllConnections();
      await closed;
    },
  };
}

export function isLoopback(host: string): boolean {
  return /^(localhost|127(\.\d{1,3}){3}|::1|\[::1\])$/i.test(host);
}

/** Prevents DNS rebinding, in which a site resolves its own name to 127.0.0.1 to become the same origin. */
function isForLoopback({ headers }: Request): boolean {
  return isLoopback(headers.get('host')?.replace(/:\d+$/, '') ?? '');
}

function checkHost(request: Request): void {
  if (isForLoopback(request)) return;
  throw new HttpError(
    403,
    'Open the dashboard at localhost or 127.0.0.1. To use another host name, start conclave ui with --token-file.',
  );
}

function checkToken({ headers }: Request, token: string): void {
  const [, sent = ''] = /^Bearer +(.+)$/i.exec(headers.get('authorization') ?? '') ?? [];
  // Hashes are compared, so that the timing reveals nothing about the token.
  if (sha256(sent) === sha256(token)) return;
  const what = sent === '' ? 'A token is required' : 'The token is invalid';
  const advice = 'append #token=TOKEN to the URL, or send "Authorization: Bearer TOKEN"';
  throw new HttpError(401, `${what}: ${advice}.`, { 'www-authenticate': 'Bearer' });
}

function sha256(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}
