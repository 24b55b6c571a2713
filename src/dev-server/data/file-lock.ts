import { createHash } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { createConnection, createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { errorCode } from '../../base/thrown.js';
import { UnavailableError } from '../../base/errors.js';

/**
 * Locks a file against other processes on this machine, until `close` is called or the process exits for any
 * reason.
 *
 * Node cannot lock files, so this listens on a local socket named after the file. A pid file would not work:
 * it survives a kill, and in a container the same pid belongs to a different process on the next start.
 *
 * @param path the path as returned by `realpath`
 * @throws UnavailableError if another process holds the lock
 */
export async function lockFile(path: string, platform: NodeJS.Platform = process.platform): Promise<Server> {
  const address = addressFor(path, platform);
  try {
    return await listen(address);
  } catch (error) {
    if (errorCode(error) !== 'EADDRINUSE') throw error;
    if (isFile(address) && !(await isListening(address))) {
      await rm(address, { force: true }); // left behind by a killed process
      return listen(address);
    }
    throw new UnavailableError(
      `${path} is in use by another process. Stop that process, or use a different file`,
      { cause: error },
    );
  }
}

function addressFor(path: string, platform: NodeJS.Platform): string {
  const name = `conclave-${createHash('sha256').update(path).digest('hex').slice(0, 16)}`;
  if (platform === 'win32') return `\\\\.\\pipe\\${name}`;
  return platform === 'linux' ? `\0${name}` : join(tmpdir(), `${name}.sock`);
}

function isFile(address: string): boolean {
  return address.endsWith('.sock');
}

function listen(address: string): Promise<Server> {
  return new Promise((resolve, reject) => {
    const server = createServer((socket) => socket.destroy());
    server.once('error', reject);
    server.listen(address, () => resolve(server.unref()));
  });
}

function isListening(address: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createConnection(address, () => resolve(true));
    socket.on('error', () => resolve(false));
    socket.on('close', () => resolve(false));
    socket.unref();
  });
}
