import { readFileSync } from 'node:fs';

/** Returns whether a process exists and is not a zombie. Needs Linux. */
export function isRunning(pid: number): boolean {
  try {
    return !/\) [ZX] /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'));
  } catch {
    return false;
  }
}
