import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Workload } from '../workload/workload.js';
import { type Check, check } from './check.js';
import { leakThreshold } from './leaks.js';

const worker = join(import.meta.dirname, 'leaks-worker.ts');

/** Uses a separate process, because the count covers the whole heap. */
export async function checkLeaks(workloads: readonly Workload[]): Promise<Check[]> {
  const names = workloads.map(({ name }) => name);
  const { stdout } = await promisify(execFile)(process.execPath, [worker, ...names], { timeout: 600_000 });
  return (JSON.parse(stdout) as number[]).map((count, i) =>
    check(
      `${names[i]}: finished calls retain nothing`,
      count < leakThreshold,
      `${count} more live functions`,
    ),
  );
}
