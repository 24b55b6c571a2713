import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { root, run } from './program.js';

const clone = mkdtempSync(join(tmpdir(), 'conclave-verify-'));
afterAll(() => rmSync(clone, { recursive: true, force: true }));
for (const path of ['package.json', 'scripts'])
  cpSync(join(root, path), join(clone, path), { recursive: true });

/** Stands in for `node` and `npm`. It reports a passed test and $MORE, then fails if its arguments contain $FAIL. */
const fakeProgram = `#!/bin/sh
case "$*" in
  *--without-etcd*) report=without-etcd ;;
  *'evidence.js mutants'*) report=mutants ;;
  'scripts/test.js '* | 'run simulate'*) report=\${2#--project=} ;;
  *) report=setup ;;
esac
echo '{"testResults":[{"assertionResults":[{"status":"passed"}'"$MORE"']}]}' > test-results/$report.json
case "$*" in *"$FAIL"*) exit 1 ;; esac
`;
mkdirSync(join(clone, 'test-results'));
for (const name of ['node', 'npm']) writeFileSync(join(clone, name), fakeProgram, { mode: 0o755 });

function verify(args: string[], variables = {}): Promise<string> {
  const env = { PATH: clone, FAIL: 'nothing', MORE: '', ...variables };
  return run(process.execPath, ['scripts/verify.js', ...args], { cwd: clone, env });
}

const partsIn = (output: string): string[] => output.match(/^\S+(?=: \d+ passed)/gm) ?? [];
const read = (path: string): string => readFileSync(join(root, path), 'utf8');

describe('npm run verify', () => {
  it('runs only the named parts, and adds up their results', async () => {
    const output = await verify(['site', 'simulation']);
    expect(partsIn(output)).toEqual(['site', 'simulation']);
    expect(output).toMatch(/\n2 passed, 0 failed\n$/);
  });

  it('passes filters to a part', async () => {
    expect(await verify(['mutants', 'src/lock', 'src/core/hold'])).toContain(
      'evidence.js mutants src/lock src/core/hold\n',
    );
  });

  it('fails if a part fails outside its tests, and still runs the others', async () => {
    await expect(verify(['site', 'mutants'], { FAIL: '--project=site' })).rejects.toThrow(
      /\n2 passed, 1 failed\n$/,
    );
  });

  it('fails in CI if the simulation skips a check, and prints the reason', async () => {
    const skip = JSON.stringify({ fullName: 'idle', status: 'skipped', meta: { skipReason: 'needs Go' } });
    await expect(verify(['simulation'], { CI: 'true', MORE: `,${skip}` })).rejects.toThrow(
      /needs Go:\s+idle.*\n1 passed, 1 failed\n$/s,
    );
  });

  it('ignores the report of an earlier run if the setup fails', async () => {
    await verify(['site']);
    await expect(verify(['site'], { FAIL: 'run docs' })).rejects.toThrow(/\n0 passed, 1 failed\n$/);
  });

  it.each([['mutant'], ['site', 'mutants', 'src/lock'], ['runtimes', 'tsx', 'bench']])(
    'rejects %s and lists the parts',
    async (...args) => {
      await expect(verify(args)).rejects.toThrow(/exit status 64\n[^=]*chaos-rig/);
    },
  );
});

describe('.ci/run and npm run verify', () => {
  const ciProjects = ['unit', 'isolated', 'smoke', ...read('.ci/run').match(/(?<=--project=)\w+/g)!];
  const files = readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.test.ts'))
    .map((name) => `test/${name}`);
  let listed: { file: string; projectName: string }[];
  let parts: string[];

  beforeAll(async () => {
    const list = ['node_modules/vitest/vitest.mjs', 'list', '--filesOnly', '--json'];
    listed = JSON.parse(await run(process.execPath, list, { cwd: root })) as typeof listed;
    parts = partsIn(await verify([]));
  });

  function missingFrom(projects: string[], wanted: string[]): string[] {
    const found = listed.filter(({ projectName }) => projects.includes(projectName));
    const paths = new Set(found.map(({ file }) => relative(root, file)));
    return wanted.filter((file) => !paths.has(file));
  }

  it('run every test file', () => {
    // The `windows` part runs `windows-only` through `npm test`.
    expect(missingFrom([...ciProjects, ...parts, 'windows-only'], files)).toEqual([]);
  });

  it('both run each file that selects etcd versions', () => {
    const multiVersion = files.filter((file) => /selectVersions\(/.test(read(file)));
    expect(multiVersion).not.toEqual([]);
    expect(missingFrom(ciProjects, multiVersion)).toEqual([]);
    expect(missingFrom(['etcd-versions'], multiVersion)).toEqual([]);
  });

  it('both run each file that has two sizes', () => {
    const scaled = files.filter((file) => /\bisFullSize\b/.test(read(file)));
    expect(scaled).not.toEqual([]);
    expect(missingFrom(ciProjects, scaled)).toEqual([]);
    expect(missingFrom(['full-size'], scaled)).toEqual([]);
  });

  it('have a GitHub job for each part', () => {
    expect(parse(read('.github/workflows/ci.yml'))).toHaveProperty('jobs.verify.strategy.matrix.part', parts);
  });
});
