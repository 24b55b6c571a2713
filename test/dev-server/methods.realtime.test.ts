import { execFileSync } from 'node:child_process';
import { runInNewContext } from 'node:vm';
import { expect, it, onTestFinished, vi } from 'vitest';
import { httpPaths } from '../../src/dev-server/etcd-api.js';
import { loadMethods } from '../../src/dev-server/methods.js';
import { devServer } from '../../src/testing/index.js';
import { root } from '../project/program.js';

it('every path of the JSON gateway has a handler', async () => {
  await using server = await devServer();
  const streams = /watch|observe/; // they would wait for a change
  const paths = Object.values(httpPaths).flatMap((each) => each.filter((path) => !streams.test(path)));
  expect(paths).toContain('/v3/kv/lease/revoke');
  for (const path of paths) {
    const response = await fetch(server.address + path, {
      method: 'POST',
      body: JSON.stringify(/(lock\/lock|campaign)$/.test(path) ? { name: btoa(path) } : {}),
    });
    expect(await response.text(), path).toMatch(
      /^\{\}$|"header"|etcdserver: |conclave dev |election: |leader/,
    );
  }
});

it.each(['request_txn', 'requestTxn'])(
  'decodes JSON with %s as deeply nested as etcd allows',
  async (name) => {
    const txn = (await loadMethods()).find(({ path }) => path === '/etcdserverpb.KV/Txn')!;
    const nested = (depth: number): never =>
      (depth === 0 ? {} : { failure: [{ [name]: nested(depth - 1) }] }) as never;
    expect(txn.fromJson(nested(128))).toHaveProperty('failure.length', 1);
    expect(() => txn.fromJson(nested(129))).toThrow('too many operations');
  },
);

it.each(['lock/lock', 'election/campaign'])(
  '%s returns its key where Uint8Array is replaced, as under jsdom',
  async (path) => {
    await using server = await devServer();
    vi.stubGlobal('Uint8Array', runInNewContext('Uint8Array'));
    onTestFinished(() => void vi.unstubAllGlobals());
    const response = await fetch(`${server.address}/v3/${path}`, {
      method: 'POST',
      body: JSON.stringify({ name: btoa('ab') }),
    });
    expect(await response.text()).toContain(`"key":"${btoa('ab/')}`);
  },
);

it('conclave/testing loads the protobuf library only when a server starts', () => {
  const program = `
    let isLoaded = false;
    process.getBuiltinModule('node:module').registerHooks({
      load: (url, context, next) => {
        isLoaded ||= url.includes('/@bufbuild/');
        return next(url, context);
      },
    });
    const { devServer } = await import('conclave/testing');
    const before = isLoaded;
    await (await devServer()).close();
    console.log(JSON.stringify([before, isLoaded]));`;
  const args = ['--input-type=module', '--eval', program];
  expect(execFileSync(process.execPath, args, { cwd: root, encoding: 'utf8' })).toBe('[false,true]\n');
});
