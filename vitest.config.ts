import { existsSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { dirname, join, relative, resolve } from 'node:path';
import type { Plugin, TestProjectInlineConfiguration, ViteUserConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';

const seconds = 1_000;
/** The default would leave one of two cores idle. */
const maxWorkers = Math.max(2, availableParallelism() - 1);

const clusterTests = (...names: string[]): string[] => names.map((name) => `test/${name}.cluster.test.ts`);

/** These kill or pause etcd members, or need a whole core or a process of their own. */
const serial = clusterTests(
  '**/*{outage,faults,failures,takeover,loss,endpoints,long-watch}',
  '**/{rig,demo,nest-11,tls,ordinary-day}',
);

/** The unit tests that `npm test` leaves to `.ci/run`: tools, stored data, fault matrices and large fleets. */
const slow = [
  'test/{contract,dashboard,evidence/simulation,operations,project/released,size}/**/*.test.ts',
  'test/**/{fleet,scale,contention,idle,many-idle-workers,maintenance-load,standby}.test.ts',
  'test/{queue,store}/**/{interleavings,txn-limit,expiry,poison-job,group-limits,resume-flow}.test.ts',
  'test/**/{concurrent-writes,given-up-memory}.test.ts',
  'test/queue/lists/migration/{fixtures,large}.test.ts',
];

/** The tests that only `npm run verify` runs, by part. `.ci/run` runs all others. */
const verify = {
  'etcd-versions': clusterTests(
    'store/{newer,configured}-etcd',
    'queue/restore',
    'operations/{upgrade,stopping-member,live-restore,uncompacted}',
  ),
  runtimes: clusterTests('project/runtimes/*', 'project/{bundlers,tsx,hot-reload,git-install,publishing}'),
  windows: clusterTests('windows/wine'),
  interop: clusterTests('**/go', 'dev-server/{clients,languages}'),
  released: clusterTests('project/released/{exclusion,rolling-deploy}', 'project/previous-manual'),
  migration: clusterTests('migration/*'),
  proxies: clusterTests('operations/proxies'),
  dashboard: clusterTests('dashboard/ui/page/**/*'),
  deploy: [...clusterTests('deploy/*'), 'test/deploy/certificates.realtime.test.ts'],
  drill: clusterTests('drill/*', 'cli/long-running'),
  bench: [...clusterTests('bench/*'), 'test/bench/{history,validation.realtime}.test.ts'],
  'full-size': [...clusterTests('contract/primitives'), 'test/contract/stalls*.test.ts'],
  'queue-format-2': [...clusterTests('queue/lists/role'), 'test/queue/lists/size.test.ts'],
  'chaos-rig': clusterTests('evidence/chaos/**/*'),
};
const verifyOnly = Object.values(verify).flat();

/** These call `selectVersions`: `.ci/run` runs them on the installed etcd, and `npm run verify` on the newer ones. */
const multiVersion = clusterTests(
  'dev-server/gateway',
  'security/hand-over',
  'security/rejected-certificates',
  'transport/memory/alarm-and-expiry',
  'transport/memory/differential',
  'cli/commands/doctor/consistency',
  'cli/exec/unconfirmed-release',
  'dashboard/overview/workers',
  'operations/corruption-checks',
  'operations/ordinary-day',
  'operations/restore',
  'store/request/failover',
  'store/request/group-commit-user',
  'store/request/nested-reads',
  'security/same-data',
  'store/grpc-proxy',
  'store/watch/long-watch',
  'store/identity/other-store',
  'store/surface/surface',
);

/** These read `isFullSize`: `.ci/run` runs a smaller size, and `npm run verify` the full size. */
const scaled = [
  'test/contract/{bounded-calls,bursts,timeout-messages}.test.ts',
  'test/size/*.test.ts',
  'test/queue/manage/bulk-faults.test.ts',
  'test/queue/lists/{dispatcher,events,mirror,planner}.test.ts',
  'test/queue/lists/migration/{fixtures,large}.test.ts',
  'test/cli/limits.realtime.test.ts',
  'test/shared-state/membership/scale.test.ts',
  ...clusterTests('transport/memory/differential'),
];

/** These run on format 1 of job queues in their own project, and `npm run verify` also runs them on format 2. */
const bothFormats = [
  ...[
    'queue',
    'queue/!(go-recipes|lists)/**',
    '{cli,client,contract,dashboard,integrations,operations,size}/**',
    'core/{commit,context,hold,session}/**',
  ].map((folders) => `test/${folders}/!(*.cluster|*.realtime|*.isolated).test.ts`),
  'test/store/**/{background-store,failover,other-store,throttle,txn-limit}.test.ts',
  'test/project/{destructuring,durations,fields,json-results,optional-options,shared-signal}.test.ts',
  'test/testing/fast-forward.test.ts',
  'test/project/released/{store,dashboard}.test.ts',
  'test/project/snippets.smoke.cluster.test.ts',
  ...clusterTests('security/{changes,document,schedule-sets,secrets}'),
];

const smoke = 'test/**/*.smoke.cluster.test.ts';
const cluster = 'test/**/*.cluster.test.ts';
const realtime = 'test/**/*.realtime.test.ts';
const isolated = 'test/**/*.isolated.test.ts';
const windowsOnly = 'test/**/*.windows.test.ts';
const site = 'test/site/*.test.ts';
const checkInvariants = 'test/support/setup/check-invariants.ts';
const queueFormat = 'test/support/setup/queue-format.ts';
const forbidRealTime = 'test/support/setup/forbid-real-time.ts';
/** Loading the library costs more than most files' tests, so files share a process. */
const sharedProcess = { isolate: false };

/** Resolves an import of `src` to its output in `.modules`, which Node loads and runs much faster than vitest's module runner. */
const compiledLibrary: Plugin = {
  name: 'compiled-library',
  enforce: 'pre',
  resolveId(specifier, importer) {
    if (importer === undefined || !specifier.startsWith('.')) return undefined;
    const path = relative(resolve('src'), resolve(dirname(importer), specifier));
    // The tests of NestJS 11 mock the packages that this folder imports.
    if (path.startsWith('..') || path.startsWith(join('integrations', 'nestjs'))) return undefined;
    const compiled = join(resolve('.modules'), path);
    return existsSync(compiled) ? compiled : undefined;
  },
};

/** Files that are small but slow, because they run a contract or the manual's programs. */
const smallButSlow = /\b(contract|primitives|snippets)(\.\w+)*\.test\.ts$/;

/** In a clean clone, vitest starts the smallest files of a project last, and a slow one would leave the other workers idle. */
class SlowFilesFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files);
    const projects = [...new Set(sorted.map((file) => file.project))];
    const rank = (file: TestSpecification): number =>
      2 * projects.indexOf(file.project) + (smallButSlow.test(file.moduleId) ? 0 : 1);
    return sorted.sort((a, b) => rank(a) - rank(b));
  }
}

type Options = NonNullable<TestProjectInlineConfiguration['test']>;

function project(name: string, groupOrder: number, options: Options): TestProjectInlineConfiguration {
  return {
    plugins: [compiledLibrary],
    test: {
      name,
      maxWorkers,
      sequence: { groupOrder },
      server: { deps: { external: [/\/(dist|\.modules)\//] } },
      execArgv: [
        '--disable-warning=ExperimentalWarning', // `v8.queryObjects`
        '--disable-warning=ConclaveWarning', // many tests make a handler fail on purpose
        // These save about a sixth of the CPU time when all cores are busy.
        '--min-semi-space-size=64',
        '--max-semi-space-size=64',
        '--single-threaded-gc',
      ],
      // Timeouts only end a test that hangs: they leave room for a busy machine.
      testTimeout: 60 * seconds,
      hookTimeout: 60 * seconds,
      expect: { poll: { timeout: 15 * seconds } },
      ...options,
      setupFiles: [checkInvariants, queueFormat, options.setupFiles ?? []].flat(),
    },
  };
}

function unitProject(name: string, { exclude = [], ...options }: Options): TestProjectInlineConfiguration {
  return project(name, 0, {
    ...options,
    ...sharedProcess,
    exclude: [...exclude, ...verifyOnly, cluster, realtime, isolated, windowsOnly, site],
    setupFiles: forbidRealTime,
  });
}

function clusterProject(name: string, groupOrder: number, options: Options): TestProjectInlineConfiguration {
  return project(name, groupOrder, { testTimeout: 120 * seconds, maxWorkers: 2, ...options });
}

/** A file's name decides its project: test/README.md has the table. */
const config: ViteUserConfig = {
  test: {
    globalSetup: 'test/support/setup/build.ts',
    sequence: { sequencer: SlowFilesFirst },
    projects: [
      unitProject('unit', { include: ['test/**/*.test.ts'], exclude: slow }),
      // In `.ci/run`, these run at low priority beside the serial tests.
      unitProject('slow', { include: slow, testTimeout: 180 * seconds }),
      // vi.mock and vi.resetModules only reach modules that vitest loads itself.
      { ...project('isolated', 0, { include: [isolated], setupFiles: forbidRealTime }), plugins: [] },
      // These tests mostly wait, so four workers fit on two cores.
      project('smoke', 1, { include: [smoke], maxWorkers: 4, ...sharedProcess }),
      // These run alone, because `taskkill` has a time limit.
      project('windows-only', 2, { include: [windowsOnly] }),
      // These wait even more than the smoke tests.
      project('realtime', 3, { include: [realtime], exclude: verifyOnly, maxWorkers: 5 }),
      clusterProject('etcd', 3, {
        include: [cluster],
        exclude: [smoke, ...serial, ...verifyOnly],
        maxWorkers: 5,
        ...sharedProcess,
      }),
      clusterProject('serial', 4, { include: serial, exclude: verifyOnly, maxWorkers: 1 }),
      clusterProject('etcd-versions', 4, {
        include: [...verify['etcd-versions'], ...multiVersion],
        env: { TEST_ETCD_VERSIONS: 'newer' },
        maxWorkers: 1,
      }),
      clusterProject('chaos-rig', 4, { include: verify['chaos-rig'], maxWorkers: 1 }),
      clusterProject('runtimes', 5, { include: verify.runtimes }),
      clusterProject('windows', 5, { include: verify.windows }),
      clusterProject('interop', 5, { include: verify.interop }),
      clusterProject('released', 5, { include: verify.released }),
      // The libraries' default time zones differ only outside UTC.
      clusterProject('migration', 5, { include: verify.migration, env: { TZ: 'Asia/Tokyo' } }),
      clusterProject('proxies', 5, { include: verify.proxies }),
      clusterProject('dashboard', 5, { include: verify.dashboard }),
      clusterProject('deploy', 5, { include: verify.deploy }),
      clusterProject('drill', 5, { include: verify.drill, testTimeout: 300 * seconds }),
      clusterProject('bench', 5, { include: verify.bench }),
      project('full-size', 5, {
        include: [...verify['full-size'], ...scaled],
        env: { TEST_SIZE: 'full' },
        testTimeout: 180_000, // 1,000 calls that keep retrying take up to 25 s of CPU time
      }),
      project('queue-format-2', 5, {
        include: [...verify['queue-format-2'], ...bothFormats],
        env: { TEST_QUEUE_FORMAT: '2' },
        testTimeout: 180 * seconds,
        ...sharedProcess,
      }),
      project('site', 6, { include: [site] }),
    ],
  },
};

export default config;
