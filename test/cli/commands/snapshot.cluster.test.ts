import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { afterEach, beforeEach, expect, it } from 'vitest';

import { refusingEndpoint } from '../../support/rig/ports.js';
import { mentioning } from '../../support/mentioning.js';
import type { ExitResult } from '../conclave-program.js';
import { commandLine } from '../fixture.js';

const cli = commandLine();
let directory: string;
let file: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'conclave-cli-snapshot-'));
  file = join(directory, 'backup.db');
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

function snapshot(...args: string[]): Promise<ExitResult> {
  return cli.run('snapshot', ...args);
}

it('save writes a snapshot and prints its size', async () => {
  const { status, stdout, stderr } = await snapshot('save', file);
  expect([status, stderr]).toEqual([0, '']);
  expect(stdout).toMatch(mentioning(file, statSync(file).size, cli.cluster.endpoints[0]!));
  expect(readdirSync(directory)).toEqual(['backup.db']);
});

it('save overwrites a file only with --force, and prints one object with --json', async () => {
  writeFileSync(file, 'precious');
  const rejected = await snapshot('save', file);
  expect(rejected).toMatchObject({ status: 73, stdout: '' });
  expect(rejected.stderr).toContain('--force');
  expect(readFileSync(file, 'utf8')).toBe('precious');
  const { stdout } = await snapshot('save', file, '--force', '--json');
  const { size } = statSync(file);
  expect(size).toBeGreaterThan(1_000);
  expect(JSON.parse(stdout)).toEqual({ path: file, endpoint: cli.cluster.endpoints[0], sizeBytes: size });
});

it('save reports file system errors', async () => {
  const { status, stderr } = await snapshot('save', join(directory, 'none', 'x.db'));
  expect([status, stderr]).toEqual([73, expect.stringContaining('ENOENT')]);
});

it('save requires exactly one file and a reachable etcd', async () => {
  expect((await snapshot('save')).status).toBe(64);
  expect((await snapshot('restore', file)).status).toBe(64);
  expect((await snapshot('save', file, 'more')).status).toBe(64);
  const { status } = await snapshot('save', file, '--endpoints', await refusingEndpoint());
  expect([status, readdirSync(directory)]).toEqual([69, []]);
});
