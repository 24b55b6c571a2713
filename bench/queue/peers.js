// The job queues to compare, and the server that each one uses.
import { join } from 'node:path';
import { checkoutPeer } from '../comparison/builds.js';
import { install, versionOf } from '../comparison/cache.js';

const worker = join(import.meta.dirname, 'worker.js');

/** Workers inherit Node's options, such as `--cpu-prof`. */
const commandOf = (adapter) => [process.execPath, ...process.execArgv, '--expose-gc', worker, adapter];

const library = (adapter) => () => {
  install(adapter);
  return commandOf(adapter);
};

/** @type {Record<string, import('../comparison/testbed.js').Peer>} */
export const peers = {
  conclave: { title: 'Conclave', server: 'etcd', isCurrent: true, command: () => commandOf('conclave') },
  'conclave-prefetch': { title: 'Conclave, prefetch', variantOf: 'conclave' },
  'conclave-batches': { title: 'Conclave, batch handler', variantOf: 'conclave' },
  'conclave-format-2': {
    title: 'Conclave, format 2',
    server: 'etcd',
    isCurrent: true,
    command: () => commandOf('conclave-format-2'),
  },
  ...checkoutPeer({ server: 'etcd', command: () => commandOf('checkout') }),
  bullmq: {
    title: 'BullMQ',
    version: versionOf('bullmq'),
    server: 'Redis',
    command: library('bullmq'),
  },
  'pg-boss': {
    title: 'pg-boss',
    version: versionOf('pg-boss'),
    server: 'PostgreSQL',
    command: library('pg-boss'),
  },
  'pg-boss-batched': { title: 'pg-boss, batched', variantOf: 'pg-boss' },
  'graphile-worker': {
    title: 'graphile-worker',
    version: versionOf('graphile-worker'),
    server: 'PostgreSQL',
    command: library('graphile-worker'),
  },
  'graphile-worker-batched': { title: 'graphile-worker, batched', variantOf: 'graphile-worker' },
};
