// The lock implementations to compare, and the server that each one uses.
import { fileURLToPath } from 'node:url';
import { buildGoPeer, install, unpack, versionOf } from './cache.js';
import { previous } from './previous-release.js';

/** Workers inherit Node's options, such as `--cpu-prof`. */
const worker = [
  process.execPath,
  ...process.execArgv,
  fileURLToPath(new URL('../peers/worker.js', import.meta.url)),
];

/** @type {Record<string, import('./testbed.js').Peer>} */
export const peers = {
  conclave: {
    title: 'Conclave',
    server: 'etcd',
    isCurrent: true,
    command: () => [...worker, 'conclave'],
  },
  [previous.commit]: {
    title: previous.title,
    server: 'etcd',
    command() {
      unpack(previous.commit);
      return [...worker, 'previous-release'];
    },
  },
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
