import { existsSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { dirname, join, relative, resolve } from 'node:path';
import type { Plugin, TestProjectInlineConfiguration, ViteUserConfig } from 'vitest/config';

const seconds = 1_000;
/** The default would leave one of two cores idle. */
const maxWorkers = Math.max(2, availableParallelism() - 1);

/** These kill or pause etcd members, or need a whole core. */
const serial = [
  'test/**/*{outage,faults,failures,takeover,loss,upgrade,endpoints,long-watch}.cluster.test.ts',
  'test/**/{rig,demo,git-install}.cluster.test.ts',
];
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
    if (path.startsWith('..') || path.startsWith('nestjs')) return undefined;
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
      project('etcd', 3, {
        include: [cluster],
        exclude: [smoke, ...serial],
        testTimeout: 120 * seconds,
        maxWorkers: 2,
      }),
      project('serial', 4, { include: serial, testTimeout: 120 * seconds, fileParallelism: false }),
      project('site', 5, { include: [site] }),
    ],
  },
};

export default config;
