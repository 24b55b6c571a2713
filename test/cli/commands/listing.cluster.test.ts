import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type Conclave, connect, type Hold } from '../../../src/index.js';
import { mentioning } from '../../support/mentioning.js';
import { until } from '../conclave-program.js';
import { commandLine, jsonLines } from '../fixture.js';
import { Terminal } from '../terminal.js';

const cli = commandLine();
let nightly: Conclave;
let hold: Hold;
let next: Promise<Hold>;

beforeEach(async () => {
  nightly = await connect({ endpoints: cli.cluster.endpoints, holder: 'nightly', sessionTtlMs: 60_000 });
  hold = await nightly.mutex('orders/42').acquire();
  next = cli.other.mutex('orders/42').acquire();
  await until(async () => (await nightly.mutex('orders/42').inspect()).waiters.length === 1, 'one waits');
});
afterEach(async () => {
  await hold.release();
  await (await next).release();
  await nightly.close();
});

const ticket = (name: string): object => ({
  key: expect.stringMatching(/^conclave\/lock\/orders%2F42\/[0-9a-f]+-\d+$/) as string,
  fencingToken: expect.stringMatching(/^\d+$/) as string,
  since: expect.stringMatching(/^\d{4}-\d\d-\d\dT[\d:.]+Z$/) as string,
  holder: { name, host: expect.any(String) as string, pid: process.pid, ns: 'conclave' },
});

// runbooks.md: inspection
it('ls shows each lock with its holder, start time, token and number of waiters', async () => {
  const { status, stdout, stderr } = await cli.run('ls');
  expect([status, stderr]).toEqual([0, '']);
  const [header, line, ...rest] = stdout.trimEnd().split('\n');
  expect(header).toMatch(/^KIND +NAME +HOLDER +SINCE +TOKEN +WAITERS$/);
  expect(line).toMatch(/^mutex +orders\/42 +nightly \(.+:\d+\) +\d{4}-\S+Z +\d+ +1$/);
  expect(line).toContain(` ${hold.fencingToken} `);
  expect(rest).toEqual([]);
});

it('ls and inspect warn about two locks whose names look alike', async () => {
  const holds = [await nightly.mutex('caf\u00e9').acquire(), await nightly.mutex('cafe\u0301').acquire()];

  const output = [await cli.run('ls'), await cli.run('inspect', 'caf\u00e9')].map(({ stderr }) => stderr);
  for (const hold of holds) await hold.release();
  for (const stderr of output) expect(stderr).toMatch(mentioning('caf\\u00e9', 'cafe\\u0301'));
});

it('ls --json prints an object per line, with large numbers as strings', async () => {
  expect(jsonLines((await cli.run('ls', '--json')).stdout)).toEqual([
    { kind: 'mutex', name: 'orders/42', holders: [ticket('nightly')], waiters: [ticket('other')] },
  ]);
});

it.each([
  [['ls'], [], 0],
  [['ls', '--json'], [], 0],
  [['inspect', 'orders/42'], ['"orders/42"'], 0],
  [['release', 'orders/42'], ['"orders/42"'], 0],
  [['queue', 'list'], [], 0],
  [['queue', 'stat', 'mails'], ['"mails"'], 0],
  [['queue', 'jobs', 'mails'], ['"mails"'], 0],
  [['queue', 'dead', 'mails'], ['"mails"'], 0],
  [['queue', 'schedules', 'mails'], ['"mails"'], 0],
  [['queue', 'show', 'mails', 'a'], ['"a"'], 66],
  [['queue', 'cancel', 'mails', 'a'], ['"a"'], 66],
  [['queue', 'retry', 'mails', 'a'], ['"a"'], 66],
  [['queue', 'unschedule', 'mails', 'a'], ['"a"'], 66],
  [['members', 'web'], ['"web"'], 0],
  [['config', 'get', 'limits'], ['"limits"'], 66],
])(
  'conclave %j in an empty namespace points to the namespaces that have data',
  async (command, names, expected) => {
    const { status, stderr } = await cli.run(...command, '--namespace', 'elsewhere');
    expect(stderr).toMatch(
      mentioning(...names, 'elsewhere', ...cli.cluster.endpoints, 'conclave (1 lock)', '--namespace'),
    );
    expect(status).toBe(expected);
  },
);

it('ls also shows the age in a terminal', async () => {
  await using terminal = new Terminal('ls', cli.cluster.endpoints);
  await terminal.ended;
  expect(terminal.shown).toMatch(/ WAITERS +[A-Z][A-Z ]+\s+mutex .* \d+ s\s*$/);
});

// runbooks.md: inspection
it('inspect shows the holder, then the waiters in order', async () => {
  const { status, stdout } = await cli.run('inspect', 'orders/42');
  const lines = stdout.trimEnd().split('\n');
  expect(status).toBe(0);
  expect(lines.map((line) => line.split(' ')[0])).toEqual(['mutex', 'POSITION', 'holds', '1']);
  expect(lines[1]).toMatch(/^POSITION +PROCESS +SINCE +TOKEN +KEY$/);
  expect(lines[2]).toContain('nightly');
  expect(lines[3]).toContain('other');
});

it('inspect --json prints one object', async () => {
  expect(jsonLines((await cli.run('inspect', 'orders/42', '--json')).stdout)).toEqual([
    {
      kind: 'mutex',
      name: 'orders/42',
      revision: expect.stringMatching(/^\d+$/) as string,
      holders: [ticket('nightly')],
      waiters: [ticket('other')],
    },
  ]);
});

it('inspect finds a wait queue by its raw prefix', async () => {
  const { stdout } = await cli.run('inspect', '--path', 'conclave/lock/orders%2F42', '--json');
  expect(jsonLines(stdout)).toMatchObject([
    { path: 'conclave/lock/orders%2F42', holders: [ticket('nightly')] },
  ]);
});

it('inspect reports that a lock is free', async () => {
  expect(await cli.run('inspect', 'unknown')).toMatchObject({ status: 0, stdout: 'free\n' });
  expect(jsonLines((await cli.run('inspect', 'unknown', '--json')).stdout)).toEqual([
    { name: 'unknown', holders: [], waiters: [] },
  ]);
});

describe('with a resource of every kind', () => {
  const held: Hold[] = [];

  beforeEach(async () => {
    const name = 'orders/42';
    held.push(await nightly.rwLock(name).read.acquire(), await cli.other.rwLock(name).read.acquire());
    await nightly.semaphore(name).resize(3);
    held.push(await nightly.semaphore(name).acquire({ permits: 2 }));
    held.push(await cli.other.election(name).campaign('host-7', { priority: 5 }));
    await nightly.semaphore(name).resize(1);
  });
  afterEach(async () => {
    await Promise.all(held.splice(0).map((each) => each.release()));
  });

  it('ls prints one line per holder, with its mode or permits', async () => {
    const [header, ...lines] = (await cli.run('ls')).stdout.trimEnd().split('\n');
    expect(header).toMatch(/^KIND +NAME +HOLDER +SINCE +TOKEN +MODE +PERMITS +WAITERS$/);
    expect(lines.map((line) => line.replace(/\(.+\) +\d{4}-\S+Z +\d+/g, '').split(/ +/))).toEqual([
      ['mutex', 'orders/42', 'nightly', '1'],
      ['rwlock', 'orders/42', 'nightly', 'read', '0'],
      ['rwlock', 'orders/42', 'other', 'read', '0'],
      ['semaphore', 'orders/42', 'nightly', '2', '0'],
      ['election', 'orders/42', 'other', '0'],
    ]);
  });

  it('ls --kind shows only resources of that kind', async () => {
    expect(jsonLines((await cli.run('ls', '--kind', 'rwlock', '--json')).stdout)).toMatchObject([
      { kind: 'rwlock', holders: [{ mode: 'read' }, { mode: 'read' }], waiters: [] },
    ]);
    expect(await cli.run('ls', '--kind', 'lock')).toMatchObject({ status: 64, stdout: '' });
  });

  it('inspect shows every kind that has a ticket under the name', async () => {
    const { stdout } = await cli.run('inspect', 'orders/42');
    expect(stdout.split('\n').filter((line) => !/^(POSITION|holds|1) /.test(line))).toEqual([
      'mutex orders/42',
      'rwlock orders/42',
      expect.stringMatching(/^semaphore orders\/42: \D*2\D+1\D+limit/),
      'election orders/42',
      '',
    ]);
    expect(stdout).toMatch(
      /^POSITION +PROCESS +SINCE +TOKEN +VALUE +PRIORITY +KEY\nholds +other .+ host-7 +5 +conclave/m,
    );
  });

  it('inspect --json prints an object for each kind', async () => {
    expect(jsonLines((await cli.run('inspect', 'orders/42', '--json')).stdout)).toMatchObject([
      { kind: 'mutex', name: 'orders/42' },
      { kind: 'rwlock', holders: [{ mode: 'read' }, { mode: 'read' }] },
      { kind: 'semaphore', limit: 1, used: 2, isOverLimit: true, holders: [{ permits: 2 }], waiters: [] },
      { kind: 'election', holders: [{ value: 'host-7', priority: 5 }], waiters: [] },
    ]);
  });

  it('inspect --kind shows one kind, free or not, by name or by path', async () => {
    const semaphore = await cli.run(
      'inspect',
      '--path',
      'conclave/semaphore/orders%2F42',
      '--kind',
      'semaphore',
      '--json',
    );
    expect(jsonLines(semaphore.stdout)).toMatchObject([{ kind: 'semaphore', limit: 1, used: 2 }]);
    expect((await cli.run('inspect', 'unused', '--kind', 'semaphore')).stdout).toMatch(
      /^semaphore unused: \D+\nfree\n$/,
    );
  });
});

// runbooks.md: inspection
it('ls prints a line for a ticket that another etcd client created', async () => {
  await cli.cluster.etcdctl('put', 'conclave/lock/foreign/694d', '');
  const { stdout } = await cli.run('ls');
  await cli.cluster.etcdctl('del', 'conclave/lock/foreign/694d');
  expect(stdout).toMatch(/mutex +foreign +[a-z][a-z ]+\d+ +0/);
});
