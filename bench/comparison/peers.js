// The lock implementations to compare, and the server that each one uses.
import { join } from 'node:path';
import { checkoutPeer } from './builds.js';
import { buildGoPeer, install, versionOf } from './cache.js';

/** Workers inherit Node's options, such as `--cpu-prof`. */
const worker = [process.execPath, ...process.execArgv, join(import.meta.dirname, '../peers/worker.js')];

/** @type {Record<string, import('./testbed.js').Peer>} */
export const peers = {
  conclave: {
    title: 'Conclave',
    server: 'etcd',
    isCurrent: true,
    command: () => [...worker, 'conclave'],
  },
  ...checkoutPeer({ server: 'etcd', command: () => [...worker, 'checkout'] }),
  go: {
    title: "etcd's Go client",
    version: versionOf('go'),
    server: 'etcd',
    command: () => [buildGoPeer('locks')],
  },
  etcd3: {
    title: '`etcd3`',
    version: versionOf('etcd3'),
    server: 'etcd',
    command: () => [...worker, 'etcd3'],
  },
  redis: {
    title: '`redis-semaphore`',
    version: versionOf('redis-semaphore'),
    server: 'Redis',
    command() {
      install('redis-semaphore');
      return [...worker, 'redis'];
    },
  },
  floor: {
    title: 'Bare HTTP/2 client',
    server: 'etcd',
    isCurrent: true,
    command: () => [...worker, 'floor'],
  },
  writes: {
    title: 'Raw writes',
    server: 'etcd',
    isCurrent: true,
    command: () => [...worker, 'writes'],
  },
};
