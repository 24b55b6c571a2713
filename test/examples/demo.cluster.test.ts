import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { root } from '../project/program.js';
import { until } from '../cli/conclave-program.js';

/** The working and temporary directory of the demo. */
let folder: string;
/** The process group of the demo, which includes every process that it starts. */
let group: number | undefined;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'conclave-demo-test-'));
});
afterEach(() => {
  if (group !== undefined && isAlive(-group)) process.kill(-group, 'SIGKILL');
  rmSync(folder, { recursive: true, force: true });
});

interface Demo {
  output: string;
  readonly pid: number;
  readonly ended: Promise<number | null>;
}

function demo(env: Readonly<Record<string, string>> = {}): Demo {
  const child = spawn(process.execPath, [join(root, 'examples/demo/demo.js')], {
    cwd: folder,
    detached: true,
    env: { ...process.env, TMPDIR: folder, ...env },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  group = child.pid!;
  const ended = once(child, 'close').then(([status]) => status as number | null);
  const result: Demo = { output: '', pid: group, ended };
  const add = (text: string): void => void (result.output += text);
  child.stdout.setEncoding('utf8').on('data', add);
  child.stderr.setEncoding('utf8').on('data', add);
  return result;
}

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

async function expectNothingLeft(): Promise<void> {
  await until(() => !isAlive(-group!), 'no process is left');
  await until(() => readdirSync(folder).length === 0, 'no file is left');
}

/** The totals of the input file, the workers and the ledger. */
const totals = /(^\D+ 40 +18565\.25 EUR\n){3}/m;

/** The demo's own eight checks, which cover the stale write, leader failover and the killed worker's jobs. */
const checks = /^( +PASS {2}.+\n){8}$/m;

// guarantees.md: process-crash
// guarantees.md: guarded-writes
it('the demo records every payment once on a temporary etcd, despite killed and paused workers', async () => {
  const run = demo();
  expect([await run.ended, run.output]).toEqual([0, expect.stringMatching(totals)]);
  expect(run.output).toMatch(/SIGKILL[^]*SIGSTOP[^]*SIGCONT/);

  expect(run.output).toMatch(checks);
  expect(run.output).toMatch(/^\D+ 200$/m); // the receipts
  await expectNothingLeft();
});

it('the demo falls back to the in-memory engine if etcd is not installed, and says so', async () => {
  const run = demo({ PATH: folder });
  expect([await run.ended, run.output]).toEqual([0, expect.stringMatching(totals)]);
  expect(run.output).toMatch(/^.*PATH/);
  expect(run.output).not.toContain('SIGSTOP');

  expect(run.output).toMatch(checks);
  expect(run.output).toMatch(/^\D+ 200$/m); // the receipts
  await expectNothingLeft();
});

it.each([
  ['is interrupted', 'SIGTERM'],
  ['is killed', 'SIGKILL'],
] as const)('the demo leaves nothing behind when it %s', async (_, signal) => {
  const run = demo();
  await until(() => run.output.includes('P003'), 'the demo has started');
  process.kill(run.pid, signal);
  expect(await run.ended).not.toBe(0);
  await expectNothingLeft();
});
