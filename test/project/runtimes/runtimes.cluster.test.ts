// Runs one program in every way that versions.md lists. That table is the matrix of this test.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { transformSync } from 'esbuild';
import { afterAll, beforeAll, describe, it } from 'vitest';
import { Cluster } from '../../support/rig/cluster.js';
import { installTimeoutMs } from '../../support/rig/packages.js';
import { Consumer } from '../consumer.js';
import { run } from '../program.js';
import { tableIn } from '../tables.js';
import { installLoaders, installPnpm, installRuntime, isSupported } from './programs.js';
import { handler, main } from './sources.js';

const rows = tableIn('docs/operations/versions.md', 'runtime-table').map((cells) => {
  const [runtime, command, type, installer] = cells as [string, string, string, 'npm' | 'pnpm'];
  return { runtime, command: command.replaceAll('`', ''), type, installer };
});
const consumers = { npm: new Consumer(), pnpm: new Consumer() };
const offline = { DO_NOT_TRACK: '1', DENO_NO_UPDATE_CHECK: '1', pnpm_config_update_notifier: 'false' };
const executables = new Map<string, string>();
let cluster: Cluster;
let loaders: Record<string, string>;

/** Runs the command of installation.md, with the folder of the tarball as the clone. */
async function installWithPnpm(clone: string): Promise<void> {
  const [, cell] = tableIn('docs/getting-started/installation.md', 'install-table').find(
    ([name]) => name === 'pnpm',
  )!;
  const args = /`pnpm ([^`]+)`/
    .exec(cell!)![1]!
    .split(' ')
    .map((word) => word.replace('PATH_TO_THE_CLONE', clone));
  const cwd = consumers.pnpm.folder;
  const registry = (await run('npm', ['config', 'get', 'registry'], { cwd })).trim();
  consumers.pnpm.write('package.json', '{}');
  const env = { ...offline, pnpm_config_registry: registry };
  await run(await installPnpm(), args, { cwd, env, timeoutMs: installTimeoutMs });
}

async function installPackage(): Promise<void> {
  const tarball = await consumers.npm.pack();
  await Promise.all([consumers.npm.install(tarball.path), installWithPnpm(consumers.npm.folder)]);
}

async function installRuntimes(): Promise<void> {
  for (const runtime of new Set(rows.map((row) => row.runtime)))
    executables.set(runtime, await installRuntime(runtime));
}

/** Writes the program as a project in a subfolder of the one in which the package is installed. */
function writeProject(folder: string, type: string, extension: string): void {
  const format = type === 'module' ? 'esm' : 'cjs';
  const write = (name: string, code: string): void => {
    const compiled = extension === 'ts' ? code : transformSync(code, { loader: 'ts', format }).code;
    writeFileSync(join(folder, `${name}.${extension}`), compiled);
  };
  const compilerOptions = { module: type === 'module' ? 'esnext' : 'commonjs', target: 'es2022' };
  mkdirSync(folder);
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ type }));
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions }));
  write('main', main(`handler.${extension}`));
  write('handler', handler);
}

afterAll(() => Object.values(consumers).forEach((consumer) => consumer.remove()));

describe.runIf(isSupported)('the packed package', () => {
  beforeAll(async () => {
    cluster = await Cluster.start();
    [loaders] = await Promise.all([installLoaders(), installPackage(), installRuntimes()]);
  }, installTimeoutMs);

  afterAll(() => cluster.dispose());

  it.concurrent.for(rows.map((row, index) => ({ ...row, index })))(
    'works on $runtime with $command in a $type project, installed with $installer',
    async ({ runtime, command, type, installer, index }, context) => {
      const executable = executables.get(runtime)!;
      const cwd = join(consumers[installer].folder, `project-${index}`);
      writeProject(cwd, type, command.slice(-2));
      const [first, ...rest] = command.split(' ') as [string, ...string[]];
      const args = [...(first in loaders ? [first] : []), ...rest].map((word) => loaders[word] ?? word);
      const env = { ...offline, ETCD: cluster.endpoints[0]!, NAMESPACE: `project-${index}` };

      const output = await run(executable, args, { cwd, env, timeoutMs: 100_000 });

      context.expect(JSON.parse(output)).toEqual({
        sharesClasses: true,
        names: ['Mutex', 'AlreadyHeldError'],
        killed: 'dead',
        ranInChild: true,
        cronHour: 3, // needs Temporal
        isHeld: true,
        isDeadlineSafe: true,
        isChildRunning: false, // its watchdog killed it at the last deadline that the blocked parent reported
      });
    },
  );
});
