import { describe, expect, it } from 'vitest';
import { Cluster } from '../../../support/rig/cluster.js';
import { refusingEndpoint } from '../../../support/rig/ports.js';
import { mentioning } from '../../../support/mentioning.js';
import { conclave } from '../../conclave-program.js';
import { commandLine, jsonLines } from '../../fixture.js';

interface Line {
  readonly check: string;
  readonly verdict: string;
  readonly text: string;
}

const silentEndpoint = await refusingEndpoint();
const cli = commandLine();
/** A long TTL, because the `delays` and `ttl` checks compare measured latencies with it. */
const longTtl = ['--ttl', '10m'];

async function doctor(...args: string[]): Promise<{ status: number | null; lines: Line[]; stderr: string }> {
  const { status, stdout, stderr } = await cli.run('doctor', '--json', ...args);
  return { status, stderr, lines: jsonLines(stdout) as Line[] };
}

const of = (lines: readonly Line[], check: string): string[] =>
  lines.filter((line) => line.check === check).map(({ verdict }) => verdict);

describe('doctor', () => {
  it('runs every check, finds no problem and leaves no keys behind', async () => {
    const { status, lines, stderr } = await doctor(...longTtl);
    expect([status, stderr]).toEqual([0, '']);
    expect(of(lines, 'endpoints')).toEqual(['note', 'ok']);
    expect(of(lines, 'version').length).toBeGreaterThan(0);
    expect(of(lines, 'members'), 'one member').toEqual(['warning']);
    for (const check of ['space', 'permissions', 'transactions', 'delays', 'ttl', 'names'])
      expect(of(lines, check), check).toEqual(['ok']);
    expect([of(lines, 'history'), of(lines, 'clocks')]).toEqual([['note'], ['note']]);
    expect(await cli.cluster.etcdctl('get', '', '--prefix', '--keys-only')).toBe('');
    expect(await cli.cluster.etcdctl('lease', 'list')).toContain('found 0 leases');
  });

  it('prints a line for each check', async () => {
    const { status, stdout } = await cli.run('doctor', ...longTtl);
    expect(status).toBe(0);
    expect(stdout).toMatch(/^warning {2}members {6}\S/m);
    expect(stdout).toMatch(/^ok {7}permissions {2}.*conclave\//m);
  });

  it('reports the compacted revision and a TTL that is too short', async () => {
    await cli.cluster.etcdctl('put', 'a', '1');
    await cli.cluster.etcdctl('put', 'a', '2');
    await cli.cluster.etcdctl('compact', '3');
    const { lines } = await doctor('--ttl', '3s');
    expect(of(lines, 'ttl'), 'a leader change takes longer').toEqual(['warning']);
    expect(lines.find(({ check }) => check === 'history')).toMatchObject({
      verdict: 'ok',
      text: expect.stringMatching(mentioning(3)) as string,
    });
  });

  it('exits with 1 if one endpoint is unreachable and with 69 if all are', async () => {
    const some = await doctor('--endpoints', `${cli.cluster.endpoints.join(',')},${silentEndpoint}`);
    expect(some.status).toBe(1);
    expect(of(some.lines, 'endpoints')).toEqual(['problem']);
    const none = await doctor('--endpoints', silentEndpoint);
    expect([none.status, none.lines]).toEqual([69, []]);
  });

  it('reaches etcd even if loading the etcd3 package takes longer than the request timeout', async () => {
    const slowLoad = `import Module from 'node:module';
      const load = Module._extensions['.js'];
      Module._extensions['.js'] = (module, path) => {
        if (path.endsWith('etcd3/lib/connection-pool.js')) {
          Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3100);
          console.error('delayed');
        }
        load(module, path);
      };`;
    const { status, stderr } = await conclave(['doctor', ...longTtl], {
      CONCLAVE_ENDPOINTS: cli.cluster.endpoints.join(','),
      NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(slowLoad)}`,
    });
    expect([status, stderr]).toEqual([0, 'delayed\n']);
  });

  it('rejects an operand and a TTL without a unit', async () => {
    expect((await cli.run('doctor', 'x')).status).toBe(64);
    expect((await cli.run('doctor', '--ttl', '15')).status).toBe(64);
  });
});

describe('doctor with authentication', () => {
  it('reports missing and excessive permissions', async () => {
    await using guarded = await Cluster.start();
    await guarded.etcdctl('user', 'add', 'root:secret');
    await guarded.etcdctl('user', 'grant-role', 'root', 'root');
    const grants: readonly (readonly [user: string, access: string, ...range: string[]])[] = [
      ['good', 'readwrite', '--prefix=true', 'conclave/'],
      ['reader', 'read', '--prefix=true', 'conclave/'],
      ['mighty', 'readwrite', '--prefix=true', ''],
    ];
    for (const [user, access, ...range] of grants) {
      await guarded.etcdctl('user', 'add', `${user}:pw`);
      await guarded.etcdctl('role', 'add', user);
      await guarded.etcdctl('role', 'grant-permission', user, access, ...range);
      await guarded.etcdctl('user', 'grant-role', user, user);
    }
    await guarded.etcdctl('auth', 'enable');
    const permissions = async (user: string): Promise<Line | undefined> => {
      const login = ['--username', user, '--endpoints', guarded.endpoints.join(',')];
      const { stdout, stderr } = await conclave(['doctor', '--json', ...login], { CONCLAVE_PASSWORD: 'pw' });
      expect(stderr).toBe('');
      return (jsonLines(stdout) as Line[]).find(({ check }) => check === 'permissions');
    };
    expect(await permissions('good')).toMatchObject({ verdict: 'ok' });
    expect(await permissions('reader')).toMatchObject({
      verdict: 'problem',
      text: expect.stringMatching(mentioning('put', 'delete', 'conclave/')) as string,
    });
    expect(await permissions('mighty')).toMatchObject({ verdict: 'warning' });
  });
});
