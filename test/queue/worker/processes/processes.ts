import { readFileSync } from 'node:fs';
import { vi } from 'vitest';
import type { Queue } from '../../../../src/index.js';

export const pollOptions = { timeout: 40_000, interval: 10 };

/** Treats a zombie as not running, because a container may have no process that reaps it. */
export function isRunning(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return process.platform !== 'linux' || !/\) [ZX] /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'));
  } catch {
    return false;
  }
}

export async function untilGone(pid: number): Promise<void> {
  await vi.waitUntil(() => !isRunning(pid), pollOptions);
}

/** Waits until the running job has reported progress, and returns it. */
export async function progressOf<T>(queue: Queue): Promise<T> {
  return (await vi.waitUntil(async () => (await queue.inspect()).running[0]?.progress, pollOptions)) as T;
}
