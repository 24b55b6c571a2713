import { createRequire } from 'node:module';
import { compileFunction } from 'node:vm';
import { build } from 'esbuild';
import { expect, it } from 'vitest';
import type { ConflictError } from '../../src/index.js';
import { root } from '../project/program.js';

it('errors keep their names in a minified bundle, and so do subclasses', async () => {
  const contents = `
    export * from './.modules/index.js';
    export { ShardCountMismatchError } from './.modules/shared-state/membership/planner.js';`;
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: root },
    bundle: true,
    minify: true,
    platform: 'node',
    external: ['etcd3'],
    format: 'cjs',
    write: false,
    logLevel: 'error',
  });
  const module = { exports: {} as Record<string, typeof ConflictError> };
  compileFunction(outputFiles[0]!.text, ['module', 'require']).call(
    undefined,
    module,
    createRequire(import.meta.url),
  );
  const names = Object.keys(module.exports).filter((name) => /^(?!Conclave)[A-Z]\w+Error$/.test(name));
  class SoldOutError extends module.exports['ConflictError']! {}

  expect(names).toContain('WaitTimeoutError');
  const create = (name: string): Error =>
    Reflect.construct(module.exports[name]!, ['failed', {}, {}]) as Error;
  expect(names.map((name) => create(name).name)).toEqual(names);
  expect(new SoldOutError('failed').name).toBe('SoldOutError');
});
