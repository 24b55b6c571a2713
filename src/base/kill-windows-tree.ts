import { type ChildProcess, execFile, type ExecException } from 'node:child_process';
import { win32 } from 'node:path';
import { promisify } from 'node:util';

/** Only bounds a `taskkill` that hangs, as it does if the WMI service is unresponsive. */
const taskkillTimeoutMs = 5_000;

/** Returns an absolute path, because Windows would otherwise search the working directory first. */
export function windowsTool(name: string): string {
  return win32.join(process.env['SystemRoot'] ?? 'C:\\Windows', 'System32', name);
}

/**
 * Kills a child and its descendants on Windows, which has no process groups. `taskkill` finds the descendants
 * through their parents, so the child must not be killed first. If `taskkill` fails, only the child is killed.
 */
export async function killWindowsTree(child: ChildProcess, warn: (message: string) => void): Promise<void> {
  // After an exit, the pid may already belong to another process.
  if (child.pid === undefined || (child.exitCode ?? child.signalCode) !== null) return;
  const args = ['/pid', String(child.pid), '/t', '/f'];
  try {
    await promisify(execFile)(windowsTool('taskkill.exe'), args, {
      timeout: taskkillTimeoutMs,
      windowsHide: true,
    });
  } catch (error) {
    if (hasOnlyMissedExited(error as ExecException, child.pid)) return;
    child.kill('SIGKILL');
    const reason = (error as Error).message.trim();
    warn(
      `subprocesses of ${child.spawnfile} may still be running, so check for them and stop them. ${reason}`,
    );
  }
}

/**
 * `taskkill` exits with 128 or 255 if a process exits first, as a shell does when its child is killed. These
 * statuses do not rule out a survivor, and the messages are localized, so this checks each pid that they list.
 */
function hasOnlyMissedExited({ code, stderr = '' }: ExecException, root: number): boolean {
  const listed = (String(stderr).match(/\d+/g) ?? []).map(Number).filter((pid) => pid !== process.pid);
  return (code === 128 || code === 255) && listed.length > 0 && [root, ...listed].every(hasExited);
}

function hasExited(pid: number): boolean {
  try {
    return !process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ESRCH';
  }
}
