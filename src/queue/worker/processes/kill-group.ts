/** Windows has no process groups. */
export const hasGroups: boolean = process.platform !== 'win32';

/** Kills the process of a handler, and the programs that it has started. */
export function killGroup(pid: number): void {
  try {
    process.kill(hasGroups ? -pid : pid, 'SIGKILL');
  } catch {
    // All have ended already.
  }
}
