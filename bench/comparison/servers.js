// The servers that the peers use. Each one acknowledges a write only after writing it to its file.
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { find, MissingDependencyError } from './cache.js';
import { Server } from './server.js';

/** The folder in which Debian installs the PostgreSQL binaries. It is not on the PATH. */
const debianPostgres = '/usr/lib/postgresql';

/**
 * `settings` are further flags for Redis or PostgreSQL, which override the ones given here.
 *
 * @type {Record<string, (options?: Partial<import('./server.js').Program> & { settings?: string[] }) => Promise<Server>>}
 */
export const servers = {
  etcd: (options) =>
    Server.start(find('etcd'), {
      ...options,
      scheme: 'http',
      flags: (folder, port, peerPort) => [
        `--data-dir=${folder}/etcd`,
        `--quota-backend-bytes=${2 ** 33}`, // The history is never compacted.
        `--listen-client-urls=http://127.0.0.1:${port}`,
        `--advertise-client-urls=http://127.0.0.1:${port}`,
        `--listen-peer-urls=http://127.0.0.1:${peerPort}`,
        `--initial-advertise-peer-urls=http://127.0.0.1:${peerPort}`,
        `--initial-cluster=default=http://127.0.0.1:${peerPort}`,
      ],
    }),
  Redis: ({ settings = [], ...options } = {}) =>
    Server.start(find('redis-server'), {
      ...options,
      scheme: 'redis',
      flags: (folder, port) => [
        ...['--bind', '127.0.0.1', '--port', String(port), '--dir', folder],
        ...['--appendonly', 'yes', '--appendfsync', 'always', '--save', ''],
        ...settings,
      ],
    }),
  // Uses the default settings, except for max_connections. SIGKILL would leak shared memory, so it is stopped
  // with SIGQUIT.
  PostgreSQL({ settings = [], ...options } = {}) {
    const programs = findPostgres();
    return Server.start(join(programs, 'postgres'), {
      scheme: 'postgres',
      account: postgresAccount(),
      stopSignal: 'QUIT',
      prepare(folder) {
        const flags = ['--username=postgres', '--auth=trust', '--encoding=UTF8', '--no-sync'];
        runPostgresTool('initdb', [`--pgdata=${folder}/data`, ...flags]);
      },
      flags: (folder, port) => [
        ...['-D', `${folder}/data`, '-h', '127.0.0.1', '-p', String(port), '-k', folder],
        ...['-c', 'max_connections=200'],
        ...settings,
      ],
      isReady: (port) =>
        spawnSync(join(programs, 'pg_isready'), ['-h', '127.0.0.1', '-p', String(port)]).status === 0,
      ...options,
    });
  },
};

/** Runs one of PostgreSQL's programs under the server's account. @returns {string} its output */
export function runPostgresTool(name, args) {
  const options = { ...postgresAccount(), cwd: '/', encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] };
  return execFileSync(join(findPostgres(), name), args, options);
}

/** @returns {string} the folder that contains the PostgreSQL binaries */
function findPostgres() {
  const versions = existsSync(debianPostgres) ? readdirSync(debianPostgres) : [];
  const newest = versions.sort((a, b) => Number(b) - Number(a))[0];
  if (newest !== undefined) return join(debianPostgres, newest, 'bin');
  try {
    return dirname(find('postgres'));
  } catch {
    throw new MissingDependencyError('needs PostgreSQL: apt-get install postgresql');
  }
}

/** PostgreSQL refuses to run as root. @returns {{ uid?: number, gid?: number }} */
function postgresAccount() {
  if (process.getuid?.() !== 0) return {};
  const number = (flag) => {
    const { status, stdout } = spawnSync('id', [flag, 'postgres'], { encoding: 'utf8' });
    if (status !== 0)
      throw new MissingDependencyError(
        'needs a user named postgres, because PostgreSQL does not run as root',
      );
    return Number(stdout);
  };
  return { uid: number('-u'), gid: number('-g') };
}
