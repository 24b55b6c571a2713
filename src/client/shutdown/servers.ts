import type { Server as HttpServer } from 'node:http';
import { Server, type Socket } from 'node:net';
import { sleep, systemRuntime } from '../../base/runtime.js';
import { type Connections, forgetDetached, serverConnections } from './connections.js';

/** How long an unused connection stays open during a drain, because its first request may be in flight. */
const graceMs = 1_000;
const graceTimer = { background: true, isLimit: true };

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
function closeServer(server: Server): Promise<void> {
  drainConnections(server);
  // If `close` was already called, the callback gets an error, but still only after the last connection.
  return new Promise((resolve) => server.close(() => resolve()));
}

/**
 * Makes a server close each connection once it has no request in progress. Node's `close` ends only the
 * HTTP/1 connections that are between two requests at that moment, and waits for all others.
 */
export function drainConnections(server: Server): void {
  const connections = serverConnections.get(server);
  if (connections) void closeUnused(server, connections);
  if (!servesHttp1(server)) return;
  endKeepAlive(server);
  if (connections) protectUnsentResponses(server, connections);
}

function servesHttp1(server: Server): server is HttpServer {
  return 'closeIdleConnections' in server;
}

function endKeepAlive(server: HttpServer): void {
  server.keepAliveTimeout = 1; // for the requests that have already arrived
  // The first listener would switch an HTTP/2 server to its compatibility API.
  if (server.listenerCount('request') === 0) return;
  server.prependListener('request', (_, response) => {
    response.shouldKeepAlive = false;
  });
}

/** `close` calls `closeIdleConnections`, which truncates a response that has ended but is still being sent. */
function protectUnsentResponses(server: HttpServer, { sockets }: Connections): void {
  const closeIdle = server.closeIdleConnections.bind(server);
  const closeWhenSent = (): void => {
    if ([...sockets].some((socket) => socket.writableLength > 0))
      systemRuntime.setTimer(graceMs, closeWhenSent, graceTimer);
    else closeIdle();
  };
  server.closeIdleConnections = closeWhenSent;
}

async function closeUnused(server: Server, { handshakes, sockets, sessions }: Connections): Promise<void> {
  const unused = (): Socket[] => [...handshakes, ...[...sockets].filter(({ bytesRead }) => bytesRead === 0)];
  while (server.listening || handshakes.size + sockets.size > 0) {
    const readBefore = new Map(unused().map((socket) => [socket, socket.bytesRead]));
    const oldSessions = [...sessions];
    await sleep(systemRuntime, graceMs, graceTimer);
    for (const session of oldSessions) session.close(); // lets its open streams finish
    [handshakes, sockets].forEach(forgetDetached);
    for (const socket of unused()) if (socket.bytesRead === readBefore.get(socket)) socket.destroy();
  }
}
