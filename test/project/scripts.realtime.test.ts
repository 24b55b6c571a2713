import { cpSync, mkdirSync, mkdtempDisposableSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { root, run } from './program.js';

const read = (path: string): string => readFileSync(join(root, path), 'utf8');

describe.each([
  ['test.js --project=unit', 'unit'],
  ['verify.js without-etcd', 'without-etcd'],
  ['summary.js test-results/unit.json', 'unit'],
])('%s', (command, report) => {
  /** Runs the script in a copy whose vitest reports a passed test, and a test with this status. */
  async function runWith(status: string): Promise<string> {
    using folder = mkdtempDisposableSync(join(tmpdir(), 'conclave-scripts-'));
    const cwd = folder.path;
    for (const path of ['package.json', 'scripts'])
      cpSync(join(root, path), join(cwd, path), { recursive: true });
    for (const path of ['node_modules/vitest', 'test-results'])
      mkdirSync(join(cwd, path), { recursive: true });
    const results = {
      testResults: [{ name: 'a.test.ts', assertionResults: [{ status: 'passed' }, { status }] }],
    };
    writeFileSync(join(cwd, 'test-results/unit.json'), JSON.stringify(results));
    writeFileSync(
      join(cwd, 'node_modules/vitest/vitest.mjs'),
      `import { writeFileSync } from 'node:fs';
      writeFileSync('test-results/${report}.json', '${JSON.stringify(results)}');
      process.exitCode = ${Number(status === 'failed')};`,
    );
    return await run(process.execPath, `scripts/${command}`.split(' '), { cwd, env: { CI: 'true' } });
  }

  it('succeeds if all tests pass', async () => {
    expect(await runWith('passed')).toMatch(/^2 passed, 0 failed\n$/m);
  });

  it.each(['failed', 'skipped'])('exits with status 1 in CI if a test is %s', async (status) => {
    await expect(runWith(status)).rejects.toThrow(/exit status 1\n.*1 passed, 1 failed\n$/s);
  });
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
    const usage = await run(process.execPath, ['scripts/verify.js', '--help'], { cwd: root });
    parts = /^Parts: (.+)/m.exec(usage)![1]!.split(', ');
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
