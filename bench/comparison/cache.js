// Installs and caches the benchmark's extra dependencies, so that later runs can reuse them.
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { homedir } from 'node:os';
import { delimiter, join } from 'node:path';

const cache = join(process.env.XDG_CACHE_HOME || join(homedir(), '.cache'), 'conclave', 'bench');
const goSource = join(import.meta.dirname, '../peers/go');
/** The npm packages that each peer needs. */
const packages = {
  'redis-semaphore': ['redis-semaphore@6.0.0', 'ioredis@6.2.0'],
  bullmq: ['bullmq@6.9.14', 'ioredis@6.2.0'],
  'pg-boss': ['pg-boss@12.45.0'],
  'graphile-worker': ['graphile-worker@0.18.1'],
};
const folderOf = (peer) => join(cache, packages[peer].join('+'));

/** Returns the pinned version of another library. @param {keyof typeof packages | 'go' | 'etcd3'} peer */
export function versionOf(peer) {
  if (peer === 'go') return /client\/v3 v(\S+)/.exec(readFileSync(join(goSource, 'go.mod'), 'utf8'))[1];
  if (peer === 'etcd3') return createRequire(import.meta.url)('etcd3/package.json').version;
  return packages[peer][0].split('@')[1];
}

/** Thrown when a peer cannot run on this machine. The message gives the reason. */
export class MissingDependencyError extends Error {}

/** @returns {string} the path of the executable */
export function find(program) {
  const folders = (process.env.PATH ?? '').split(delimiter).filter(Boolean);
  const path = folders.map((folder) => join(folder, program)).find(existsSync);
  if (path === undefined) throw new MissingDependencyError(`needs ${program} on the PATH`);
  return path;
}

/** Builds a worker. @param {string} name its folder in bench/peers/go @returns {string} the executable */
export function buildGoPeer(name) {
  const program = join(cache, `go-${name}`);
  run(goSource, find('go'), 'build', '-mod=readonly', '-o', program, `./${name}`);
  return program;
}

/** @param {keyof typeof packages} peer */
export function install(peer) {
  if (existsSync(folderOf(peer))) return;
  mkdirSync(cache, { recursive: true });
  const scratch = mkdtempSync(join(cache, '.installing-'));
  try {
    run(scratch, find('npm'), 'install', '--prefix', scratch, '--ignore-scripts', ...packages[peer]);
    renameSync(scratch, folderOf(peer)); // Atomic, so that no other run sees a partial installation.
  } catch (error) {
    if (!existsSync(folderOf(peer))) throw error; // Otherwise another run has installed it concurrently.
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}

/** @param {keyof typeof packages} peer an installed peer @param {string} name one of its packages */
export function load(peer, name = peer) {
  return createRequire(join(folderOf(peer), 'package.json'))(name);
}

function run(cwd, program, ...args) {
  const { error, status, stderr } = spawnSync(program, args, { cwd, encoding: 'utf8', timeout: 600_000 });
  if (error || status !== 0)
    throw new MissingDependencyError(error?.message ?? stderr.trim().split('\n').at(-1));
}
