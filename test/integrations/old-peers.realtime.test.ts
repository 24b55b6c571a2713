import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { build, type BuildOptions } from 'esbuild';
import { afterAll, expect, it } from 'vitest';
import { programFolder, root, run } from '../project/program.js';

const folder = programFolder();
afterAll(() => rmSync(folder, { recursive: true }));

/** Bundles a program, with `code` in place of the package `peer` if given, and returns its warnings. */
async function warningsOf(program: string, peer: string, code: string | undefined): Promise<string[]> {
  writeFileSync(join(folder, 'peer.js'), code ?? '');
  const options: BuildOptions = {
    stdin: {
      contents: printWarnings + program,
      resolveDir: folder,
    },
    alias: { ...entries, ...(code !== undefined && { [peer]: join(folder, 'peer.js') }) },
    outfile: join(folder, 'app.mjs'),
  };
  await build({
    ...options,
    bundle: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    logLevel: 'error',
  });
  return (await run('node', ['app.mjs'], { cwd: folder }))
    .split('\n')
    .filter((line) => line.includes('Upgrade'));
}

const printWarnings = `process.on('warning', ({ message }) => console.log(message));`;
const cronProgram = `
  import { connect } from 'conclave';
  import { runCoordinator } from 'conclave/node-cron';
  const conclave = await connect('memory:');
  runCoordinator(conclave);
  runCoordinator(conclave);
  await conclave.close();`;
const entries = {
  conclave: join(root, 'dist/index.js'),
  'conclave/node-cron': join(root, 'dist/integrations/node-cron/index.js'),
  'conclave/nestjs': join(root, 'dist/integrations/nestjs/index.js'),
};

it.each([
  ['predates coordinators', 1, 'export default { schedule() {} };'],
  ['is current', 0, undefined],
  ['cannot be loaded', 0, 'throw new Error("not installed");'],
])('a bundle whose node-cron %s gets %i warnings', async (_, count, code) => {
  expect(await warningsOf(cronProgram, 'node-cron', code)).toHaveLength(count);
});

it.each([
  ['predates 11', 1, 'export const Inject = () => () => {}; export class Logger {}'],
  ['is current', 0, undefined],
])('a bundle whose Nest %s gets %i warnings', async (_, count, code) => {
  const program = `
    import { NestFactory } from '@nestjs/core';
    import { ConclaveModule } from 'conclave/nestjs';
    await (await NestFactory.createApplicationContext(ConclaveModule.forRoot('memory:'))).close();`;
  expect(await warningsOf(program, '@nestjs/common', code)).toHaveLength(count);
});

it.each([
  ['uses', true, "import 'node-cron';"],
  ['does not use', false, ''],
])(
  'an application that %s an older node-cron than Conclave resolves is warned: %s',
  async (_, isWarned, code) => {
    const cwd = join(folder, 'workspace');
    mkdirSync(join(cwd, 'node_modules/node-cron'), { recursive: true });
    writeFileSync(join(cwd, 'node_modules/node-cron/index.js'), 'exports.schedule = () => {};');
    writeFileSync(join(cwd, 'app.mjs'), printWarnings + code + cronProgram);
    expect((await run('node', ['app.mjs'], { cwd })).includes('Upgrade')).toBe(isWarned);
  },
);
