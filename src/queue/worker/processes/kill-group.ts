/** Windows has no process groups. */
export const hasGroups: boolean = process.platform !== 'win32';

/**
 * Kills a handler process and its subprocesses, except those that have their own process group. On Windows, it kills
 * only that process. The parent uses `taskkill` there, but a process that kills itself has no time for that.
 */
export function killGroup(pid: number): void {
  try {
    process.kill(hasGroups ? -pid : pid, 'SIGKILL');
  } catch {
    // The processes have already exited.
  }
}
