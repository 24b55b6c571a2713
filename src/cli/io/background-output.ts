/**
 * Moves the writes to stdout and stderr off the main thread, which must renew leases and stop commands on time.
 *
 * Node's own streams block on a paused terminal, on a file, and on a full pipe that a child has inherited. Opening
 * one also makes its pipe non-blocking, so the writes of a running command could fail with EAGAIN.
 */
import { fstatSync, write } from 'node:fs';
import { Writable } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import { isatty } from 'node:tty';
import { promisify } from 'node:util';
import { errorCode } from '../../base/thrown.js';

/** The interval for retrying a full pipe that another process has made non-blocking. */
const retryMs = 20;

/** The writes to one file, pipe or terminal, which run sequentially. */
interface Destination {
  last: Promise<void>;
}

/** Replaces `process.stdout` and `process.stderr`, which process warnings use too. Call it before any output. */
export function writeInBackground(): void {
  // Importing `node:util` has already opened stderr. No public API makes its pipe blocking again.
  (process.stderr as { _handle?: { setBlocking?(isBlocking: boolean): void } })._handle?.setBlocking?.(true);
  const first: Destination = { last: Promise.resolve() };
  const streams = {
    stdout: openStream(1, first),
    stderr: openStream(2, sharesDestination() ? first : { ...first }),
  };
  for (const [name, value] of Object.entries(streams)) Object.defineProperty(process, name, { value });
  // This listener may not return, so others must be prepended.
  process.on('exit', (status) => {
    if (streams.stdout.writableLength + streams.stderr.writableLength > 0) abandonWrites(status);
  });
}

/** The stream has no buffer of its own, so that the order across both streams is kept. It survives an error. */
function openStream(fd: number, destination: Destination): Writable {
  let pendingBytes = 0;
  const stream = new Writable({
    write(chunk: Buffer, _encoding, accept): void {
      pendingBytes += chunk.length;
      destination.last = destination.last.then(async () => {
        await writeAll(fd, chunk).catch((error: unknown) =>
          process.nextTick(() => stream.emit('error', error)),
        );
        pendingBytes -= chunk.length;
      });
      accept();
    },
  });
  const terminal = isatty(fd) ? process[fd === 1 ? 'stdout' : 'stderr'] : undefined;
  return Object.defineProperties(stream, {
    writableLength: { get: () => pendingBytes },
    isTTY: { value: terminal !== undefined },
    columns: { get: () => terminal?.columns },
  });
}

async function writeAll(fd: number, chunk: Buffer): Promise<void> {
  for (let offset = 0; offset < chunk.length;) {
    try {
      offset += (await promisify(write)(fd, chunk, offset)).bytesWritten;
    } catch (error) {
      if (errorCode(error) !== 'EAGAIN') throw error;
      await delay(retryMs);
    }
  }
}

function sharesDestination(): boolean {
  if (isatty(1) || isatty(2)) return isatty(1) && isatty(2);
  const stdout = fstatSync(1, { bigint: true });
  const stderr = fstatSync(2, { bigint: true });
  return stdout.dev === stderr.dev && stdout.ino === stderr.ino;
}

/**
 * Exits although a write is blocked. Except on Windows, an exit waits for Node's thread pool. Only `execve` ends those
 * threads and still allows an exit status.
 */
function abandonWrites(status: number): void {
  if (process.platform === 'win32') return;
  const { execPath, env } = process;
  try {
    process.execve?.(execPath, [execPath, '-e', `process.exit(${status})`], { ...env, NODE_OPTIONS: '' });
  } catch {
    // Node was uninstalled in the meantime, so the exit waits for the reader.
  }
}
