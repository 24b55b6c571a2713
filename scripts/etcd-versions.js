// The etcd releases that the tests run against in addition to the installed one, and their cache location.
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';

/**
 * The latest release of each series. These releases fix the known data loss, stale read and security bugs of
 * earlier ones.
 *
 * @type {Readonly<Record<import('./etcd-versions.js').MinorVersion, string>>}
 */
export const releases = Object.freeze({ 3.5: '3.5.37', 3.6: '3.6.18', 3.7: '3.7.5' });

export const cache = join(process.env['XDG_CACHE_HOME'] || join(homedir(), '.cache'), 'conclave', 'etcd');

/** @type {readonly import('./etcd-versions.js').Program[]} */
export const programs = ['etcd', 'etcdctl', 'etcdutl'];

/**
 * @param {import('./etcd-versions.js').MinorVersion} version
 * @param {import('./etcd-versions.js').Program} program
 */
export function pathOf(version, program) {
  return join(cache, releases[version], program);
}

/** @param {import('./etcd-versions.js').MinorVersion} version */
export function isBuilt(version) {
  return programs.every((program) => existsSync(pathOf(version, program)));
}
