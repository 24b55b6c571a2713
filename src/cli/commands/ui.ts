import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { isIPv6 } from 'node:net';
import { hostname } from 'node:os';
import { type Command, command } from '../command.js';
import { readOptionFile } from '../args/connection.js';
import { exitStatus, Failure, oneLine, usageError } from '../failure.js';
import { defined, onlyNamespaces } from '../args/option.js';
import { parsePort, unexpected } from '../args/option-values.js';
import { jsonOf } from '../io/printing.js';

export const ui: Command = command({
  name: 'ui',
  description: `Show in a browser who holds, who waits, and why.

The page has locks, elections, queues with their jobs, groups, gates and etcd itself, in all namespaces, as they change.
Prometheus finds its metrics at /metrics.

On any address but loopback it needs a token. If none is given, one is made and printed.`,
  examples: ['conclave ui', 'conclave ui --allow-changes', 'conclave ui --listen 0.0.0.0 --only shop'],
  operands: [],
  options: {
    listen: {
      value: 'HOST',
      description: '0.0.0.0 for all addresses',
      parse: parseHost,
      default: '127.0.0.1',
    },
    port: { value: 'PORT', description: '0 for any that is free', parse: parsePort, default: '8379' },
    'token-file': { value: 'FILE', description: 'holds the token (or CONCLAVE_UI_TOKEN_FILE)' },
    only: onlyNamespaces,
    'allow-changes': { description: 'offer to release, pause, retry and drop; each change is printed' },
  },
  statuses: { 69: 'etcd does not answer, or the port is taken' },
  prepare: ({ options }) => ({ ...options, token: readToken(options['token-file']) }),
  async run(
    conclave,
    { listen: host, port, token, only, 'allow-changes': allowChanges },
    { print, signals },
  ) {
    const { isLoopback, serveUi } = await import('../../ui/ui-server.js');
    const madeToken = token !== undefined || isLoopback(host) ? undefined : randomBytes(24).toString('hex');
    const server = await serveUi(conclave, {
      host,
      port,
      allowChanges,
      ...defined({ token: token ?? madeToken, namespaces: only }),
      beforeChange(action) {
        const at = new Date().toISOString();
        print({ at, action }, `${at} ${jsonOf(action)}`);
      },
    }).catch((error: unknown) => {
      throw error instanceof TypeError ? error : cannotListen(error, host, port);
    });
    const address = server.url.replace(/(?<=\/\/)(0\.0\.0\.0|\[::\])/, hostname());
    const url = madeToken === undefined ? address : `${address}#token=${madeToken}`;
    const toOpen = token === undefined ? url : `${url}#token=TOKEN`;
    await signals.untilStopped(async (signal) => {
      print(
        { url },
        `Open ${toOpen} (${allowChanges ? 'changes are allowed' : 'read-only'}). Ctrl-C ends it`,
      );
      await once(signal, 'abort');
    });
    signals.exitAtOnce();
    await server.close();
  },
});

function parseHost(text: string, option: string): string {
  const host = text.replace(/^\[(.*)\]$/, '$1');
  if (/^[\w.-]+$/.test(host) || isIPv6(host)) return host;
  throw unexpected(option, 'an address without a port, such as 0.0.0.0', text);
}

function readToken(option: string | undefined): string | undefined {
  const variable = 'CONCLAVE_UI_TOKEN_FILE';
  const path = option ?? process.env[variable] ?? '';
  if (option === undefined && path === '') return undefined;
  const source = option === undefined ? variable : '--token-file';
  const token = readOptionFile(path, source).trim();
  if (/^[\w.~+/=-]{16,}$/.test(token)) return token;
  throw usageError(
    `${source}: a token has at least 16 letters, digits or _.~+/=-. Make one: openssl rand -hex 24`,
  );
}

function cannotListen(error: unknown, host: string, port: number): Failure {
  const why =
    (error as NodeJS.ErrnoException).code === 'EADDRINUSE'
      ? `port ${port} is taken, perhaps by another conclave ui. Choose one with --port`
      : `cannot listen on ${host}, port ${port}: ${oneLine(error)}`;
  return new Failure(exitStatus.unavailable, why, { cause: error });
}
