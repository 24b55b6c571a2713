/** Makes stderr best effort: a reader that stalls or is gone, or a full disk, costs only messages. */
import { setTimeout as delay } from 'node:timers/promises';
import { counted } from '../../base/format.js';

/** About 10,000 warnings. */
const maxPendingBytes = 2 ** 20;
/** How long an exit waits for stderr. The rest of a second is for the exit itself. */
const graceMs = 800;

/** Ignores the errors of `stderr`, and drops messages while too many are waiting for its reader. */
export function tolerateFailures(stderr: NodeJS.WritableStream & { readonly writableLength: number }): void {
  stderr.on('error', () => {});
  const write = stderr.write.bind(stderr) as (...args: unknown[]) => boolean;
  let dropped = 0;
  stderr.write = (...args: unknown[]): boolean => {
    if (stderr.writableLength >= maxPendingBytes) {
      dropped++;
      return true;
    }
    if (dropped > 0)
      write(`conclave: dropped ${counted(dropped, 'message')}, because stderr was not being read\n`);
    dropped = 0;
    return write(...args);
  };
}

/** Keeps stderr from delaying the exit of a process that has finished. It still waits for the reader of stdout. */
export function limitWaitForStderr(): void {
  setInterval(() => {
    if (process.stdout.writableLength === 0 && process.stderr.writableLength > 0) process.exit();
  }, graceMs).unref();
}

/** Waits until the pending messages are written, but no longer than an exit may. */
export async function flushStderr(): Promise<void> {
  const deadline = performance.now() + graceMs;
  while (process.stderr.writableLength > 0 && performance.now() < deadline) await delay(10);
}
