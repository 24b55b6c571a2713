import { once } from 'node:events';
import { createRequire } from 'node:module';
import { type AddressInfo, createServer } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/index.js';
import { preloadModules } from '../../../src/dashboard/ui/preload.js';

const require = createRequire(import.meta.url);
const isLoaded = (): boolean => require.resolve('etcd3/lib/connection-pool.js') in require.cache;

it('loads the etcd3 package without connecting to etcd, even if it is already loaded', async () => {
  let connections = 0;
  const server = createServer((socket) => {
    connections++;
    socket.destroy();
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const endpoints = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  await using conclave = await connect({ endpoints, skipFirstResponse: true });
  expect(isLoaded()).toBe(false);

  await preloadModules(conclave);
  expect(isLoaded()).toBe(true);
  await preloadModules(conclave);

  await delay(100);
  expect(connections).toBe(0);
});
