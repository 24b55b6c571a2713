import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { root } from '../../project/program.js';
import { ProcessRunner } from './process-runner.js';

const limitMs = 60_000;
const runner = new ProcessRunner(join(root, 'test/support/fixtures/trial-worker.js'), limitMs);
/** The worker returns the number of its trials as `cpuMs`. */
const run = (workload: string) => runner.run({ workload, size: 'micro', seed: 1 });

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] }));
afterEach(() => {
  runner.stop();
  vi.useRealTimers();
});

it('reuses a process until it asks to be replaced', async () => {
  const results = [await run('pass'), await run('grow'), await run('pass')];
  expect(results.map((result) => result?.cpuMs)).toEqual([1, 2, 1]);
});

it('fails a trial whose process exits, and runs the next', async () => {
  expect(await run('exit')).toMatchObject({ violations: [{ rule: 'crash' }] });
  expect(await run('pass')).toMatchObject({ violations: [] });
});

it('fails a trial that spins, and runs the next', async () => {
  await run('pass');
  const spinning = run('spin');
  vi.advanceTimersByTime(limitMs);
  expect(await spinning).toMatchObject({ violations: [{ rule: 'hang' }] });
  expect(await run('pass')).toMatchObject({ violations: [], cpuMs: 1 });
});

it('does not fail a trial that is interrupted', async () => {
  expect(await run('ctrl-c')).toBeUndefined();
  const spinning = run('spin');
  runner.stop();
  expect(await spinning).toBeUndefined();
});
