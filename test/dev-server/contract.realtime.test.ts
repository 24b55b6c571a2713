import { describe } from 'vitest';
import { systemRuntime } from '../../src/base/runtime.js';
import { EtcdTransport } from '../../src/transport/etcd/transport.js';
import { devServer } from '../../src/testing/index.js';
import { type Backend, storeContract } from '../store/contract.js';

/** Creates a backend that connects to a dev server exactly as it would to etcd. */
async function serverBackend(): Promise<Backend> {
  const server = await devServer();
  const endpoints = [server.address];
  return {
    transport: () => new EtcdTransport({ endpoints, runtime: systemRuntime, dialTimeoutMs: 5_000 }),
    [Symbol.asyncDispose]: () => server.close(),
  };
}

describe('the store on a dev server', () => storeContract(serverBackend));
