import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, isIPv6 } from 'node:net';
import { sleep, systemRuntime } from '../../base/runtime.js';
import type { Conclave } from '../../index.js';
import { closeSignalOf } from './event-stream.js';
import { nodeListener } from './node-listener.js';
import { preloadModules } from './preload.js';
import { HttpError } from './responses.js';
import { dataRouteOf, Routes, type RoutesOptions } from './ui.js';

/** How often an open event stream checks that its token is still valid. */
const recheckEveryMs = 1_000;

export interface UiServerOptions extends RoutesOptions {
  readonly host: string;
  readonly port: number;
  /**
   * The access token, or a function that returns the current one, or undefined to reject every token. Without this
   * option, only requests whose Host header is a loopback address are served.
   */
  readonly token?: string | (() => string | undefined);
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
      if (token === undefined || isOpen) return ui.fetch(request);
      return fetchWithToken(ui, request, typeof token === 'string' ? () => token : token);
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

/** Closes an event stream when its token stops being valid. The page then reconnects, and is rejected. */
async function fetchWithToken(
  ui: Routes,
  request: Request,
  tokenOf: () => string | undefined,
): Promise<Response> {
  const token = tokenOf();
  checkToken(request, token);
  const revoked = new AbortController();
  const response = await ui.fetch(new Request(request, { signal: revoked.signal }));
  const closed = closeSignalOf(response);
  if (closed) void untilChanged(token, tokenOf, closed).then(() => revoked.abort());
  return response;
}

/** Also resolves when the signal aborts. */
async function untilChanged(
  token: string | undefined,
  tokenOf: () => string | undefined,
  signal: AbortSignal,
): Promise<void> {
  do await sleep(systemRuntime, recheckEveryMs, { background: true, signal }).catch(() => {});
  while (!signal.aborted && tokenOf() === token);
}

function checkToken({ headers }: Request, token: string | undefined): void {
  const challenge = { 'www-authenticate': 'Bearer' };
  if (token === undefined)
    throw new HttpError(401, "The server's token file is missing or invalid. Restore it.", {
      ...challenge,
      'retry-after': '2', // the file may only be in the middle of a rewrite
    });
  const [, sent = ''] = /^Bearer +(.+)$/i.exec(headers.get('authorization') ?? '') ?? [];
  // Hashes are compared, so that the timing reveals nothing about the token.
  if (sha256(sent) === sha256(token)) return;
  const what = sent === '' ? 'A token is required' : 'The token is invalid';
  const advice = 'append #token=TOKEN to the URL, or send "Authorization: Bearer TOKEN"';
  throw new HttpError(401, `${what}: ${advice}.`, challenge);
}

function sha256(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}
