import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, isIPv6 } from 'node:net';
import type { Conclave } from '../index.js';
import { nodeListener } from './node-listener.js';
import { HttpError } from './responses.js';
import { createUi, isForData, type UiOptions } from './ui.js';

export interface UiServerOptions extends UiOptions {
  readonly host: string;
  readonly port: number;
  /** Without one, only requests for a loopback address are answered. */
  readonly token?: string;
}

export interface UiServer {
  readonly url: string;
  close(): Promise<void>;
}

/** The server of `conclave ui`. @throws what `listen` of Node fails with */
export async function serveUi(
  conclave: Conclave,
  { host, port, token, ...options }: UiServerOptions,
): Promise<UiServer> {
  const ui = createUi(conclave, options);
  const server = createServer(
    nodeListener(async (request) => {
      if (token === undefined) checkHost(request);
      else if (isForData(request)) checkToken(request, token);
      return ui.fetch(request);
    }),
  );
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

/** Any site can let its own name stand for 127.0.0.1, and is then the same origin to the browser (DNS rebinding). */
function checkHost({ headers }: Request): void {
  if (isLoopback(headers.get('host')?.replace(/:\d+$/, '') ?? '')) return;
  throw new HttpError(
    403,
    'Open the dashboard at localhost or 127.0.0.1. To use another host name, start conclave ui with --token-file.',
  );
}

function checkToken({ headers }: Request, token: string): void {
  const [, sent = ''] = /^Bearer +(.+)$/i.exec(headers.get('authorization') ?? '') ?? [];
  // How long it takes to compare hashes tells nothing of the token.
  if (sha256(sent) === sha256(token)) return;
  const what = sent === '' ? 'A token is required' : 'The token is invalid';
  const advice = 'append #token=TOKEN to the URL, or send "Authorization: Bearer TOKEN"';
  throw new HttpError(401, `${what}: ${advice}.`, { 'www-authenticate': 'Bearer' });
}

function sha256(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}
