import type { ServerResponse } from 'node:http';
import { Server } from 'node:net';

/** Waits for the result of `onDrain`, which may be a promise or an array, and closes the servers in it. */
export async function untilServersClose(result: unknown): Promise<void> {
  const value = await result;
  if (value instanceof Server) await closeServer(value);
  if (!Array.isArray(value)) return;
  const parts = value.map(untilServersClose);
  await Promise.allSettled(parts); // a failure must not cut off the requests of a server
  await Promise.all(parts);
}

/** Stops a server from listening, and resolves when its last connection has closed. */
export function closeServer(server: Server): Promise<void> {
  endKeepAlive(server);
  // If `close` was already called, the callback gets an error, but still only after the last connection.
  return new Promise((resolve) => server.close(() => resolve()));
}

/**
 * Makes an HTTP server close each connection after its response. Node closes only the connections that are
 * idle when `close` is called, so a busy client could keep the server open forever.
 */
export function endKeepAlive(server: Server): void {
  if (!('keepAliveTimeout' in server)) return;
  server.keepAliveTimeout = 1; // for the requests that have already arrived
  server.prependListener('request', (_: unknown, response: ServerResponse) => {
    response.shouldKeepAlive = false;
  });
}
