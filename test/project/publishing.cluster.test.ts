// Checks the tarball with tools that are too large to install with every clone.
import { join } from 'node:path';
import { afterAll, beforeAll, it } from 'vitest';
import { fromNpm, installTimeoutMs } from '../support/rig/packages.js';
import { Consumer } from './consumer.js';

const consumer = new Consumer();
let tarball: string;
let tools: string;

beforeAll(async () => {
  tarball = (await consumer.installPacked()).path;
  tools = await fromNpm('publint@0.3', '@arethetypeswrong/cli@0.18', 'typescript@5.2');
}, installTimeoutMs);
afterAll(() => consumer.remove());

/** Rejects with the tool's output if it reports a problem. */
function check(tool: string, ...args: string[]): Promise<string> {
  return consumer.run(join(tools, 'node_modules/.bin', tool), args, 100_000);
}

it('passes publint', () => check('publint', 'run', tarball, '--strict'));

// The ignored rule assumes that `require` cannot load an ES module. Node can.
it('has types that resolve for every importer', () =>
  check('attw', tarball, '--no-emoji', '--profile', 'strict', '--ignore-rules', 'cjs-resolves-to-esm'));

it('has declarations that TypeScript 5.2 compiles', async () => {
  const compilerOptions = { strict: true, noEmit: true, module: 'nodenext', target: 'es2022', types: [] };
  consumer.write('tsconfig.json', JSON.stringify({ compilerOptions }));
  consumer.write('main.mts', "export { connect } from 'conclave'; export { World } from 'conclave/testing';");
  await check('tsc');
});
