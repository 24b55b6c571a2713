import { existsSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { dirname, join, relative, resolve } from 'node:path';
import type { Plugin, TestProjectInlineConfiguration, ViteUserConfig } from 'vitest/config';

const seconds = 1_000;
/** The default would leave one of two cores idle. */
const maxWorkers = Math.max(2, availableParallelism() - 1);

const clusterTests = (...names: string[]): string[] => names.map((name) => `test/${name}.cluster.test.ts`);

/** These kill or pause etcd members, or need a whole core. */
const serial = clusterTests(
  '**/*{outage,faults,failures,takeover,loss,endpoints,long-watch}',
  '**/{rig,demo}',
);

/** The cluster tests that only `npm run verify` runs, by part. `.ci/run` runs all others. */
const verify = {
  'etcd-versions': clusterTests('store/{newer,configured}-etcd', 'operations/upgrade'),
  runtimes: clusterTests('project/runtimes/*', 'project/{bundlers,tsx,hot-reload,git-install}'),
  interop: clusterTests('**/go', 'dev-server/{clients,languages}'),
  dashboard: clusterTests('dashboard/ui/page/*'),
  deploy: clusterTests('deploy/*'),
  drill: clusterTests('drill/*', 'cli/long-running'),
  bench: clusterTests('bench/*'),
  'chaos-rig': clusterTests('evidence/chaos/**/*'),
};
const verifyOnly = Object.values(verify).flat();

/** These call `selectVersions`: `.ci/run` runs them on the installed etcd, and `npm run verify` on the newer ones. */
const multiVersion = clusterTests(
  'transport/memory/alarm-and-expiry',
  'transport/memory/differential',
  'dashboard/overview/workers',
  'operations/restore',
  'store/failover',
  'store/group-commit-user',
  'store/long-watch',
  'store/other-store',
  'store/surface/surface',
);

const smoke = 'test/**/*.smoke.cluster.test.ts';
const cluster = 'test/**/*.cluster.test.ts';
const realtime = 'test/**/*.realtime.test.ts';
const isolated = 'test/**/*.isolated.test.ts';
const site = 'test/site/*.test.ts';
const forbidRealTime = 'test/support/setup/forbid-real-time.ts';

/** Resolves an import of `src` to its output in `.modules`, which Node loads and runs much faster than vitest's module runner. */
const compiledLibrary: Plugin = {
  name: 'compiled-library',
  enforce: 'pre',
  resolveId(specifier, importer) {
    if (importer === undefined || !specifier.startsWith('.')) return undefined;
    const path = relative(resolve('src'), resolve(dirname(importer), specifier));
    // The tests of NestJS 11 mock the packages that this folder imports.
    if (path.startsWith('..') || path.startsWith('integrations/nestjs')) return undefined;
    const compiled = join(resolve('.modules'), path);
    return existsSync(compiled) ? compiled : undefined;
  },
};

type Options = NonNullable<TestProjectInlineConfiguration['test']>;

function project(name: string, groupOrder: number, options: Options): TestProjectInlineConfiguration {
  return {
    plugins: [compiledLibrary],
    test: {
      name,
      maxWorkers,
      sequence: { groupOrder },
      server: { deps: { external: [/\/(dist|\.modules)\//] } },
      // `v8.queryObjects` is experimental, and many tests make a handler fail on purpose.
      execArgv: ['--disable-warning=ExperimentalWarning', '--disable-warning=ConclaveWarning'],
      // Timeouts only end a test that hangs: they leave room for a busy machine.
      testTimeout: 60 * seconds,
      hookTimeout: 60 * seconds,
      expect: { poll: { timeout: 15 * seconds } },
      ...options,
    },
  };
}

function clusterProject(name: string, groupOrder: number, options: Options): TestProjectInlineConfiguration {
  return project(name, groupOrder, { testTimeout: 120 * seconds, maxWorkers: 2, ...options });
}

/** A file's name decides its project: test/README.md has the table. */
const config: ViteUserConfig = {
  test: {
    globalSetup: 'test/support/setup/build.ts',
    projects: [
      project('unit', 0, {
        include: ['test/**/*.test.ts'],
        exclude: [cluster, realtime, isolated, site],
        setupFiles: forbidRealTime,
        isolate: false,
      }),
      // vi.mock and vi.resetModules only reach modules that vitest loads itself.
      { ...project('isolated', 1, { include: [isolated], setupFiles: forbidRealTime }), plugins: [] },
      project('realtime', 1, { include: [realtime] }),
      project('smoke', 2, { include: [smoke], maxWorkers: 2 }),
      // These tests mostly wait, so four workers fit on two cores.
      clusterProject('etcd', 3, {
        include: [cluster],
        exclude: [smoke, ...serial, ...verifyOnly],
        maxWorkers: 4,
      }),
      clusterProject('serial', 4, { include: serial, exclude: verifyOnly, maxWorkers: 1 }),
      clusterProject('etcd-versions', 4, {
        include: [...verify['etcd-versions'], ...multiVersion],
        env: { TEST_ETCD_VERSIONS: 'newer' },
        maxWorkers: 1,
      }),
      clusterProject('chaos-rig', 4, { include: verify['chaos-rig'], maxWorkers: 1 }),
      clusterProject('runtimes', 5, { include: verify.runtimes }),
      clusterProject('interop', 5, { include: verify.interop }),
      clusterProject('dashboard', 5, { include: verify.dashboard }),
      clusterProject('deploy', 5, { include: verify.deploy }),
      clusterProject('drill', 5, { include: verify.drill, testTimeout: 300 * seconds }),
      clusterProject('bench', 5, { include: verify.bench }),
      project('outages', 5, {
        include: ['test/contract/bounded-calls.test.ts'],
        env: { TEST_OUTAGES: 'all' },
        testTimeout: 180_000, // 1,000 calls that keep retrying take up to 25 s of CPU time
      }),
      project('site', 6, { include: [site] }),
    ],
  },
};

export default config;
