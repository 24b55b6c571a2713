import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { programs, releases } from '../../scripts/etcd-versions.js';
import { root, run } from './program.js';

const folder = mkdtempSync(join(tmpdir(), 'conclave-scripts-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** Returns a file entry of vitest's JSON report, with one test per status. */
function file(status: 'passed' | 'failed', ...tests: string[]): object {
  return { status, assertionResults: tests.map((each) => ({ fullName: each, status: each })) };
}

function report(name: string, ...files: object[]): string {
  const path = join(folder, name);
  writeFileSync(path, JSON.stringify({ testResults: files }));
  return path;
}

function summary(...args: string[]): Promise<string> {
  return run(process.execPath, [join(root, 'scripts/summary.js'), ...args], { cwd: folder, env: { CI: '' } });
}

const good = report('good.json', file('passed', 'passed', 'passed'), file('passed', 'passed'));
const skipping = report('skipping.json', file('passed', 'passed', 'skipped', 'todo'));
const bad = report('bad.json', file('failed', 'passed', 'failed'));
const broken = report('broken.json', file('failed'), file('passed', 'passed'));

describe('the summary line of several runs', () => {
  it('adds up their results', async () => {
    expect(await summary(good, good)).toBe('6 passed, 0 failed\n');
  });

  it('mentions skipped tests only if there are any', async () => {
    expect(await summary(good, skipping)).toBe('4 passed, 0 failed, 2 skipped\n');
  });

  it('counts a skipped test as failed in CI, unless it needs root', async () => {
    const assertionResults = ['needs root', 'needs Go', undefined].map((skipReason) => ({
      status: 'skipped',
      meta: { skipReason },
    }));
    const args = ['scripts/summary.js', good, report('reasons.json', { assertionResults })];
    await expect(run(process.execPath, args, { cwd: root, env: { CI: 'true' } })).rejects.toThrow(
      '3 passed, 2 failed, 1 skipped',
    );
  });

  it('comes with a failing exit status if a test failed', async () => {
    await expect(summary(good, bad)).rejects.toThrow('4 passed, 1 failed');
  });

  it.each([
    ['a file that could not be loaded', [good, broken], '4 passed, 1 failed'],
    ['a run that left no report', [good, join(folder, 'gone.json')], '3 passed, 1 failed'],
    ['a step that failed beside the tests', ['--status', '2', good], '3 passed, 1 failed'],
    ['runs without a test', [report('empty.json')], '0 passed, 1 failed'],
  ])('counts %s as a failure', async (_, args, line) => {
    await expect(summary(...args)).rejects.toThrow(line);
  });
});

describe('the server of the smoke tests', () => {
  const clone = join(folder, 'clone');
  for (const path of ['package.json', 'scripts', 'test/support/fixtures/without-etcd'])
    cpSync(join(root, path), join(clone, path), { recursive: true });

  // This vitest prints what tests would find, and reports one unit test and one smoke test.
  const testResults = ['a.test.ts', 'a.smoke.cluster.test.ts'].map((name) => ({
    name,
    ...file('passed', 'passed'),
  }));
  mkdirSync(join(clone, 'node_modules/vitest'), { recursive: true });
  writeFileSync(
    join(clone, 'node_modules/vitest/vitest.mjs'),
    `import { spawnSync } from 'node:child_process';
    import { writeFileSync } from 'node:fs';
    const usable = ['etcd', 'etcdctl'].filter((program) => spawnSync(program).status === 0);
    console.log('server=' + process.env.SMOKE_TEST_SERVER, 'usable=' + usable);
    if (process.env.SHOW) console.log(process.argv.flatMap((arg) => arg.split('--project=')[1] ?? []).join());
    const path = process.argv.find((arg) => arg.startsWith('--outputFile')).split('=')[1];
    writeFileSync(path, '${JSON.stringify({ testResults })}');`,
  );

  /** Runs a script with only the `installed` programs on the PATH. */
  function script(command: string, installed: string[], env: Record<string, string> = {}): Promise<string> {
    const PATH = mkdtempSync(join(folder, 'bin-'));
    for (const program of installed) writeFileSync(join(PATH, program), '#!/bin/sh\n', { mode: 0o755 });
    return run(process.execPath, command.split(' '), {
      cwd: join(clone, 'scripts'),
      env: { PATH, CI: '', ...env },
    });
  }

  it.each(['test.js', 'test.js --project=etcd'])(
    'is the installed etcd in %s, whatever the environment selects',
    async (command) => {
      const output = await script(command, ['etcd', 'etcdctl'], { SMOKE_TEST_SERVER: 'dev' });
      expect(output).toBe('server=etcd usable=etcd,etcdctl\n2 passed, 0 failed\n');
    },
  );

  it.each(['', 'false', '0'])('is the dev server if etcd is missing and CI is "%s"', async (CI) => {
    expect(await script('test.js', [], { CI })).toMatch(
      /^server=dev .* 1 smoke .*dev server.*apt-get.*brew.*releases\n2 passed, 0 failed\n$/s,
    );
  });

  it('is the dev server if only etcdctl is missing', async () => {
    expect(await script('test.js', ['etcd'])).toMatch(/^server=dev .*find etcdctl/s);
  });

  it('is the dev server with --without-etcd, which hides the installed etcd, even in CI', async () => {
    const output = await script('test.js --without-etcd', ['etcd', 'etcdctl'], { CI: 'true' });
    expect(output).toMatch(/^server=dev usable=\n.*dev server.*\n2 passed, 0 failed\n$/);
  });

  it.each([
    ['test.js -t lock', 'unit,isolated,smoke'],
    ['test.js lock', 'unit,isolated,smoke,slow,realtime,etcd,serial'],
    ['test.js -t waits lock', 'unit,isolated,smoke,slow,realtime,etcd,serial'],
    ['test.js lock --without-etcd', 'unit,isolated,smoke,slow,realtime'],
    ['test.js lock --project=serial', 'serial'],
  ])('%s runs the projects %s', async (command, projects) => {
    expect(await script(command, ['etcd', 'etcdctl'], { SHOW: '1' })).toContain(`\n${projects}\n`);
  });

  it('must be etcd in CI', async () => {
    await expect(script('test.js', [], { CI: 'true' })).rejects.toThrow(/apt-get.*\n0 passed, 1 failed\n$/s);
  });

  it('does not replace a missing etcd for other commands', async () => {
    await expect(script('ensure-etcd.js', [])).rejects.toThrow('apt-get');
    expect(await script('test.js --project=etcd', [])).toMatch(/^server=etcd /);
  });
});

describe('the etcd versions that are not installed', () => {
  const building = (env: Record<string, string>): Promise<string> =>
    run(process.execPath, [join(root, 'scripts/build-etcd.js')], { cwd: folder, env });

  it('are skipped without Go, with a message for each', async () => {
    const output = await building({ PATH: folder, XDG_CACHE_HOME: folder });
    expect(output).toMatch(/^(etcd 3\.\d+\.\d+: not built: needs Go\n){3}$/);
  });

  it('are built only once', async () => {
    for (const release of Object.values(releases)) {
      const built = join(folder, 'conclave', 'etcd', release);
      mkdirSync(built, { recursive: true });
      for (const program of programs) writeFileSync(join(built, program), '');
    }
    const output = await building({ PATH: folder, XDG_CACHE_HOME: folder });
    expect(output).toMatch(/^(etcd 3\.\d+\.\d+: found in .+\n){3}$/);
  });
});
