import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Conclave, connect } from '../../../src/index.js';
import { root } from '../../project/program.js';
import { Cluster } from '../../support/rig/cluster.js';
import { eventually } from '../../support/eventually.js';
import { ConclaveProgram } from '../../cli/conclave-program.js';

const program = join(root, 'examples/hot-reload/server.js');
const values = ['{"config1":"a","config2":"b"}', '{"config1":1}', 'oops', '{"config1":"c","config2":"d"}'];

/** Checks the application's output and HTTP responses while `put` stores the values in order. */
async function expectReloads(
  lines: readonly string[],
  put: (value: string) => Promise<unknown>,
): Promise<void> {
  const untilLine = (index: number, pattern: RegExp): Promise<void> =>
    eventually(() => expect(lines[index]).toMatch(pattern));
  await untilLine(1, /config1=default config2=default/);
  const address = /http:\S+/.exec(lines[0] ?? '')?.[0] ?? '';
  const served = async (): Promise<string> => (await fetch(address)).text();
  expect(await served()).toBe('{"config1":"default","config2":"default"}');
  await put(values[0]!);
  await untilLine(2, /config1=a config2=b/);
  await put(values[1]!);
  await untilLine(3, /config_key.*config1: .*config2: /);
  await put(values[2]!);
  await untilLine(4, /config_key.*JSON/);
  expect(await served()).toBe('{"config1":"a","config2":"b"}');
  await put(values[3]!);
  await untilLine(5, /config1=c config2=d/);
  expect(await served()).toBe('{"config1":"c","config2":"d"}');
  expect(lines).toHaveLength(6);
}

describe('a running application', () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await Cluster.start();
  });
  afterAll(() => cluster.dispose());

  // guarantees.md: last-good-value
  it('applies configuration changes on etcd and ignores invalid values', async () => {
    const [endpoint = ''] = cluster.endpoints;
    const child: ChildProcess = spawn(process.execPath, [program, endpoint]);
    const lines: string[] = [];
    let text = '';
    child.stdout?.setEncoding('utf8').on('data', (chunk: string) => {
      text += chunk;
      lines.splice(0, Infinity, ...text.trimEnd().split('\n'));
    });
    const ended = once(child, 'close');
    const conclave = await connect(endpoint);
    try {
      await expectReloads(lines, (value) => conclave.store.put('config_key', value));
      child.kill('SIGTERM');
      expect(await ended).toEqual([0, null]);
    } finally {
      child.kill('SIGKILL');
      await conclave.close();
    }
  });

  it('applies configuration changes on the in-memory engine and ignores invalid values', async () => {
    const built = (await import(pathToFileURL(join(root, 'dist/index.js')).href)) as {
      connect: typeof connect;
    };
    const { serve } = (await import(pathToFileURL(program).href)) as {
      serve: (conclave: Conclave, signal: AbortSignal, print: (line: string) => void) => Promise<void>;
    };
    const conclave = await built.connect('memory:');
    const lines: string[] = [];
    const end = new AbortController();
    const serving = serve(conclave, end.signal, (line) => lines.push(line));
    await expectReloads(lines, (value) => conclave.store.put('config_key', value));
    end.abort();
    await serving;
    await conclave.close();
  });

  describe('conclave config', () => {
    const start = (...args: readonly string[]): ConclaveProgram =>
      new ConclaveProgram(['config', ...args], { CONCLAVE_ENDPOINTS: cluster.endpoints.join(',') });

    it('stores, prints and deletes a value, checking its revision if --if-revision is given', async () => {
      const run = (...args: readonly string[]): ConclaveProgram['ended'] =>
        start(...args).feed('{"from":"stdin"}').ended;
      expect(await run('get', 'c')).toMatchObject({
        status: 66,
        stderr: expect.stringContaining('"c"') as unknown,
      });
      expect(await run('set', 'c', '{"a": [1, "\\u200b"]}')).toEqual({ status: 0, stdout: '', stderr: '' });
      expect(await run('get', 'c')).toEqual({ status: 0, stdout: '{"a":[1,"\\u200b"]}\n', stderr: '' });
      expect(await run('set', 'c', '{bad')).toMatchObject({ status: 65, stdout: '' });
      expect(await run('set', 'c', '1', '--if-revision', '0')).toMatchObject({ status: 75 });
      const { revision } = JSON.parse((await run('get', 'c', '--json')).stdout) as { revision: string };
      expect(await run('set', 'c', '-', '--if-revision', revision)).toMatchObject({ status: 0 });
      expect(await run('get', '--path', 'conclave/config/c')).toMatchObject({ stdout: '{"from":"stdin"}\n' });
      expect(await run('delete', 'c', '--if-revision', revision)).toMatchObject({ status: 75 });
      expect(await run('delete', 'c')).toMatchObject({ status: 0, stderr: '' });
      expect(await run('get', 'c')).toMatchObject({ status: 66 });
    });

    it('prints an integer beyond JavaScript precision exactly as stored', async () => {
      await cluster.etcdctl('put', 'ids', '{ "account": 9007199254740993 }');
      const get = (...args: readonly string[]): ConclaveProgram['ended'] =>
        start('get', '--path', 'ids', ...args).ended;
      expect(await get()).toMatchObject({ stdout: '{"account":9007199254740993}\n', stderr: '' });
      expect((await get('--json')).stdout).toMatch(
        /^\{"value":\{"account":9007199254740993\},"revision":"\d+"\}\n$/,
      );
    });

    it('prints each change until interrupted, and reports invalid JSON on stderr', async () => {
      await using watching = start('watch', '--path', 'w');
      const conclave = await connect(cluster.endpoints[0] ?? '');
      await watching.printed('"w"');
      await conclave.store.put('w', '1');
      await watching.printed('1\n');
      await conclave.store.put('w', 'secret');
      await watching.printed('JSON');
      await conclave.store.put('w', '{"b":2}');
      await watching.printed('{"b":2}\n');
      watching.child.kill('SIGINT');
      const { status, stdout, stderr } = await watching.ended;
      expect([status, stdout]).toEqual([0, '1\n{"b":2}\n']);
      expect(stderr).not.toContain('secret');
      await conclave.close();
    });

    it.each([
      ['get'],
      ['set', 'c'],
      ['set', 'c', '1', '2'],
      ['get', 'c', '--if-revision', '1'],
      ['set', 'c', '1', '--if-revision', 'x'],
      ['put', 'c'],
      ['get', 'c', '--path', 'p'],
    ])('rejects invalid arguments: %s %s', async (...args) => {
      expect(await start(...args).ended).toMatchObject({ status: 64, stdout: '' });
    });
  });
});
