import { systemRuntime } from '../../src/base/runtime.js';
import { EtcdTransport } from '../../src/transport/etcd/transport.js';
import { Engine } from '../../src/transport/memory/engine.js';
import { MemoryTransport } from '../../src/transport/memory/transport.js';
import { startServer } from '../support/rig/server.js';
import type { Backend } from './contract.js';

/** Starts the in-memory engine on the system clock. Unit tests replace that clock with `useVirtualClock`. */
export async function memoryBackend(): Promise<Backend> {
  const engine = new Engine({ runtime: systemRuntime });
  return {
    transport: () => new MemoryTransport(engine),
    [Symbol.asyncDispose]: async () => engine.close(),
  };
}

/** Starts a single-member etcd, or the dev server if `npm test` runs without etcd. */
export async function etcdBackend(): Promise<Backend> {
  const server = await startServer();
  const { endpoints } = server;
  return {
    transport: () => new EtcdTransport({ endpoints, runtime: systemRuntime, dialTimeoutMs: 5_000 }),
    [Symbol.asyncDispose]: () => server.dispose(),
  };
}
