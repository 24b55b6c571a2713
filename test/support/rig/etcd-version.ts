import type { TestContext } from 'vitest';

import { isBuilt, type MinorVersion, pathOf, releases } from '../../../scripts/etcd-versions.js';

/** The etcd on the PATH, or a release line that `scripts/build-etcd.js` builds. */
export type EtcdVersion = 'installed' | MinorVersion;

export const etcdVersions: readonly EtcdVersion[] = ['installed', '3.5', '3.6', '3.7'];
/** The versions for suites that take more than ten seconds per version. */
export const versionsForLongSuites: readonly EtcdVersion[] = ['installed', '3.5', '3.6'];

/**
 * Keeps the versions that this run tests: the newer ones in `npm run verify`, and otherwise the installed one. List a
 * file that calls this under `multiVersion` in vitest.config.ts, so that both run it.
 */
export function selectVersions<V extends EtcdVersion>(versions: readonly V[]): V[] {
  const testsNewer = process.env['TEST_ETCD_VERSIONS'] === 'newer';
  return versions.filter((version) => (version !== 'installed') === testsNewer);
}

/** A name for `describe`. */
export function nameOf(version: EtcdVersion): string {
  return version === 'installed' ? 'the installed etcd' : `etcd ${releases[version]}`;
}

export function programOf(version: EtcdVersion): string {
  return version === 'installed' ? 'etcd' : pathOf(version, 'etcd');
}

/** Returns a reason to skip if this version cannot be started on this machine. */
export function lacks(version: EtcdVersion): string | undefined {
  if (version === 'installed' || isBuilt(version)) return undefined;
  return `needs Go, for scripts/build-etcd.js to build ${nameOf(version)}`;
}

/** For `beforeEach`: skips the test if the version cannot be started here. */
export function skipWithout(version: EtcdVersion): (context: TestContext) => void {
  return (context) => {
    const reason = lacks(version);
    if (reason !== undefined) context.skip(reason);
  };
}
