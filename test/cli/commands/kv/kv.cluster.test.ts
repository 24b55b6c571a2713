import { describe, expect, it } from 'vitest';
import { commandLine, jsonLines } from '../../fixture.js';

const cli = commandLine();

describe('conclave kv', () => {
  it('writes a value, prints it verbatim and deletes it', async () => {
    const put = await cli.run('kv', 'put', `${cli.name}/a`, 'x\ty');
    expect([put.status, put.stderr]).toEqual([0, '']);
    expect(await cli.run('kv', 'get', `${cli.name}/a`)).toEqual({ status: 0, stdout: 'x\ty\n', stderr: '' });
    const del = await cli.run('kv', 'del', `${cli.name}/a`, '--prev-kv');
    expect(del).toEqual({ status: 0, stdout: `1\n${cli.name}/a\tx\\u{9}y\n`, stderr: '' });
    const gone = await cli.run('kv', 'get', `${cli.name}/a`);
    expect([gone.status, gone.stdout]).toEqual([66, '']);
    expect(gone.stderr).toContain(`${cli.name}/a`);
    const before = await cli.run('kv', 'get', `${cli.name}/a`, '--rev', put.stdout.trim());
    expect(before).toMatchObject({ status: 0, stdout: 'x\ty\n' });
  });

  it('lists a range of keys, with sorting, a limit or only the count', async () => {
    for (const key of ['a', 'b', 'c']) await cli.other.store.put(`${cli.name}/${key}`, key.toUpperCase());
    expect((await cli.run('kv', 'get', `${cli.name}/`, '--prefix')).stdout).toBe(
      `${cli.name}/a\tA\n${cli.name}/b\tB\n${cli.name}/c\tC\n`,
    );
    const last = await cli.run(
      'kv',
      'get',
      `${cli.name}/`,
      '--prefix',
      '--sort=-key',
      '--limit=1',
      '--keys-only',
    );
    expect(last.stdout).toBe(`${cli.name}/c\n`);
    expect(
      (await cli.run('kv', 'get', `${cli.name}/a`, '--end', `${cli.name}/c`, '--count-only')).stdout,
    ).toBe('2\n');
    expect(await cli.run('kv', 'get', `${cli.name}/none`, '--prefix')).toMatchObject({
      status: 0,
      stdout: '',
    });
  });

  it('reads a binary value from stdin and shows it as base64 in JSON', async () => {
    const put = cli.start('kv', 'put', `${cli.name}/a`, '-', '--json');
    put.child.stdin?.end(Buffer.from([0xff, 0x0a]));
    expect((await put.ended).status).toBe(0);
    const [shown] = jsonLines((await cli.run('kv', 'get', `${cli.name}/a`, '--json')).stdout);
    expect(shown).toMatchObject({ key: `${cli.name}/a`, valueBase64: '/wo=', version: '1', lease: '0' });
  });

  it('writes a key with a TTL or with an existing lease', async () => {
    const { stdout } = await cli.run('kv', 'put', `${cli.name}/a`, 'x', '--ttl', '60s', '--json');
    const { lease } = JSON.parse(stdout) as { lease: string };
    expect((await cli.run('kv', 'put', `${cli.name}/b`, 'y', '--lease', lease)).status).toBe(0);
    expect((await cli.other.store.lease.timeToLive(BigInt(lease))).grantedTtlSeconds).toBe(60);
    await cli.other.store.lease.revoke(BigInt(lease));
    expect((await cli.run('kv', 'get', `${cli.name}/`, '--prefix', '--count-only')).stdout).toBe('0\n');
    expect(await cli.run('kv', 'put', `${cli.name}/b`, 'y', '--lease', lease)).toMatchObject({
      status: 66,
      stdout: '',
    });
  });

  it('runs either branch of a transaction and reports which one ran', async () => {
    const request = JSON.stringify({
      if: [{ key: `${cli.name}/a`, version: 0 }],
      then: [{ put: `${cli.name}/a`, value: '1' }],
      else: [{ get: `${cli.name}/a` }, { del: `${cli.name}/`, prefix: true }],
    });
    const first = await cli.run('kv', 'txn', request);
    expect([first.status, jsonLines(first.stdout)]).toMatchObject([
      0,
      [{ succeeded: true, responses: [{ put: {} }] }],
    ]);
    const again = await cli.start('kv', 'txn').feed(request).ended;
    expect(again.status).toBe(1);
    expect(jsonLines(again.stdout)).toMatchObject([
      {
        succeeded: false,
        responses: [
          { get: { count: 1, kvs: [{ key: `${cli.name}/a`, value: '1' }] } },
          { del: { deleted: 1 } },
        ],
      },
    ]);
    const twice = JSON.stringify({
      then: [
        { put: 'k', value: '1' },
        { put: 'k', value: '2' },
      ],
    });
    expect(await cli.run('kv', 'txn', twice)).toMatchObject({ status: 64, stdout: '' });
  });

  it('prints changes in order until it is interrupted', async () => {
    const { header } = await cli.other.store.put(`${cli.name}/a`, '1');
    const watch = cli.start(
      'kv',
      'watch',
      `${cli.name}/`,
      '--prefix',
      '--rev',
      String(header.revision),
      '--prev-kv',
      '--json',
    );
    await watch.printed('"type":"created"');
    await cli.other.store.put(`${cli.name}/a`, '2');
    await cli.other.store.remove(`${cli.name}/a`);
    await watch.printed('"delete"');
    watch.child.kill('SIGINT');
    const { status, stdout } = await watch.ended;
    expect(status).toBe(0);
    expect(jsonLines(stdout).slice(1)).toMatchObject([
      { type: 'put', key: `${cli.name}/a`, value: '1', modRevision: String(header.revision), prevKv: null },
      { type: 'put', value: '2', prevKv: { value: '1' } },
      { type: 'delete', key: `${cli.name}/a`, prevKv: { value: '2' } },
    ]);
  });

  it('exits with 66 for a compacted revision', async () => {
    await cli.other.store.put(`${cli.name}/a`, '1');
    const { header } = await cli.other.store.put(`${cli.name}/a`, '2');
    await cli.other.store.compact(header.revision);
    expect((await cli.run('kv', 'get', `${cli.name}/a`, '--rev', '1')).status).toBe(66);
    expect((await cli.run('kv', 'watch', `${cli.name}/a`, '--rev', '1')).status).toBe(66);
  });
});
