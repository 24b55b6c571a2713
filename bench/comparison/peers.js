// The lock implementations to compare, and the server that each one uses.
import { fileURLToPath } from 'node:url';
import { buildGoPeer, install, unpack } from './cache.js';

const worker = fileURLToPath(new URL('../peers/worker.js', import.meta.url));

/** @type {Record<string, import('./testbed.js').Peer>} */
export const peers = {
  conclave: {
    title: 'Conclave',
    server: 'etcd',
    isCurrent: true,
    command: () => [process.execPath, worker, 'conclave'],
  },
  eed2243: {
    title: 'Conclave 0.1 build 2',
    server: 'etcd',
    command() {
      unpack('eed2243');
      return [process.execPath, worker, 'eed2243'];
    },
  },
  go: { title: "etcd's Go client", server: 'etcd', command: () => [buildGoPeer('locks')] },
  etcd3: { title: '`etcd3`', server: 'etcd', command: () => [process.execPath, worker, 'etcd3'] },
  redis: {
    title: '`redis-semaphore`',
    server: 'Redis',
    command() {
      install('redis-semaphore');
      return [process.execPath, worker, 'redis'];
    },
  },
  writes: {
    title: 'Raw writes',
    server: 'etcd',
    isCurrent: true,
    command: () => [process.execPath, worker, 'writes'],
  },
};
