import { execFile } from 'node:child_process';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { isBuilt, pathOf } from '../../scripts/etcd-versions.js';
import { connect } from '../../src/client/connect.js';
import { type DevServer, devServer } from '../../src/testing/index.js';
import { GoBuild } from '../support/rig/go-program.js';

const guardMs = 60_000;
const run = promisify(execFile);
let server: DevServer;
let go: GoBuild;

beforeAll(async () => {
  go = await GoBuild.make();
  server = await devServer();
}, 5 * guardMs);
afterAll(async () => {
  await server.close();
  await go[Symbol.asyncDispose]();
});

describe("etcd's official Go client", { timeout: guardMs }, () => {
  it('shares locks with Conclave on a dev server', async (context) => {
    if (go.lacks !== undefined) context.skip(go.lacks);
    await using conclave = await connect(server.address);
    await using theirs = go.start([server.address], 20, 'lock', 'shared/lock');
    const { fencingToken } = await theirs.holds();
    const next = conclave.mutex({ path: 'shared/lock' }).acquire();
    expect(await theirs.request('write a 1')).toBe('written true');
    expect(await theirs.request('release')).toBe('released');
    await using hold = await next;
    expect(hold.fencingToken).toBeGreaterThan(fencingToken);
  });

  it('wins an election and is observed by another client', async (context) => {
    if (go.lacks !== undefined) context.skip(go.lacks);
    await using observer = go.start([server.address], 20, 'observe', 'shared/election');
    await using first = go.start([server.address], 20, 'elect', 'shared/election', 'a');
    const { key, fencingToken } = await first.holds();
    expect(await observer.lines(1)).toEqual([`leader ${key} ${fencingToken} a`]);
    expect(await first.request('proclaim b')).toBe('proclaimed');
    expect(await observer.lines(2)).toContain(`leader ${key} ${fencingToken} b`);
  });
});

describe.each([
  ['installed', 'etcdctl'],
  ['of 3.6', pathOf('3.6', 'etcdctl')],
])('etcdctl (%s)', { timeout: guardMs }, (name, program) => {
  it('works on a dev server', async (context) => {
    if (name !== 'installed' && !isBuilt('3.6')) context.skip('needs Go, to build etcd 3.6');
    const etcdctl = async (...args: string[]): Promise<string> => {
      const endpoint = `--endpoints=${new URL(server.address).host}`;
      const env = { ...process.env, ETCDCTL_API: '3' };
      return (await run(program, [endpoint, ...args], { env })).stdout;
    };
    expect(await etcdctl('put', 'key', 'value')).toBe('OK\n');
    expect(await etcdctl('get', '--prefix', 'k')).toBe('key\nvalue\n');
    expect(await etcdctl('del', 'key')).toBe('1\n');
    expect(await etcdctl('lock', 'l', 'echo', 'held')).toBe('held\n');
    expect(await etcdctl('member', 'list')).toContain('conclave-dev');
    expect(await etcdctl('endpoint', 'status')).toContain('3.5');
    expect(await etcdctl('endpoint', 'hashkv')).toMatch(/, \d+/);
    expect(await etcdctl('defrag')).toContain('Finished');
    expect(await etcdctl('alarm', 'list')).toBe('');
    await etcdctl('endpoint', 'health');
    await etcdctl('compaction', String(server.engine.compactedRevision + 2n));
    await expect(etcdctl('get', 'key', '--rev=1')).rejects.toThrow('required revision has been compacted');
    const snapshot = join(tmpdir(), `conclave-${process.pid}.db`);
    await expect(etcdctl('snapshot', 'save', snapshot)).rejects.toThrow('--data');
    await expect(etcdctl('auth', 'enable')).rejects.toThrow();
  });
});
