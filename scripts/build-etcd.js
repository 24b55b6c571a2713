// Builds the additional etcd versions from the Go module proxy into the user's cache directory, and prints
// one line per version. The first run takes minutes; later runs reuse the cache. Without Go, the script
// reports that and succeeds, and the tests for those versions are skipped.
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempDisposableSync, renameSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { cache, isBuilt, programs, releases } from './etcd-versions.js';

const commandLimitMs = 10 * 60_000;

/**
 * @param {string} folder
 * @param {string[]} args
 * @throws {Error} with the last lines of stderr, if the command fails
 */
function go(folder, ...args) {
  const { status, error, stderr } = spawnSync('go', args, {
    cwd: folder,
    encoding: 'utf8',
    stdio: ['ignore', 'ignore', 'pipe'],
    timeout: commandLimitMs,
    maxBuffer: 64 * 1024 * 1024,
    // Override the user's Go settings, which are meant for other modules.
    env: { ...process.env, CGO_ENABLED: '0', GOFLAGS: '-mod=mod -buildvcs=false', GOWORK: 'off' },
  });
  if (error) throw error;
  if (status !== 0) throw new Error(stderr.trim().split('\n').slice(-3).join('; '));
}

/**
 * Builds the etcd binaries from a scratch module that requires them. `go install` does not work, because
 * etcd's modules contain `replace` directives. Downloads are verified against Go's checksum database.
 *
 * @param {string} version
 */
function build(version) {
  mkdirSync(cache, { recursive: true });
  using scratch = mkdtempDisposableSync(join(tmpdir(), 'conclave-build-etcd-'));
  using result = mkdtempDisposableSync(join(cache, '.building-'));
  go(scratch.path, 'mod', 'init', 'scratch');
  go(scratch.path, 'get', ...programs.map((program) => `${moduleOf(program)}@v${version}`));
  const flags = ['-p', '2', '-trimpath', '-ldflags=-s -w'];
  for (const program of programs)
    go(scratch.path, 'build', ...flags, '-o', join(result.path, program), moduleOf(program));
  keep(result.path, join(cache, version));
}

/** @param {import('./etcd-versions.js').Program} program */
function moduleOf(program) {
  return `go.etcd.io/etcd/${program === 'etcd' ? 'server' : program}/v3`;
}

/**
 * Moves the binaries into the cache. Each rename is atomic, so no other process sees a partial file.
 *
 * @param {string} folder
 * @param {string} target
 */
function keep(folder, target) {
  mkdirSync(target, { recursive: true });
  for (const program of programs) renameSync(join(folder, program), join(target, program));
}

/** @param {import('./etcd-versions.js').MinorVersion} version @returns {string} the outcome to print */
function make(version) {
  if (isBuilt(version)) return `found in ${cache}`;
  if (spawnSync('go', ['version'], { stdio: 'ignore' }).status !== 0) return 'not built: needs Go';
  const started = Date.now();
  try {
    build(releases[version]);
    return `built in ${Math.round((Date.now() - started) / 1_000)} s`;
  } catch (error) {
    return `not built: ${error instanceof Error ? error.message : String(error)}`;
  }
}

const versions = /** @type {import('./etcd-versions.js').MinorVersion[]} */ (Object.keys(releases));
for (const version of versions) console.log(`etcd ${releases[version]}: ${make(version)}`);
