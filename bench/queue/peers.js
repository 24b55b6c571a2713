// The job queues to compare, and the server that each one uses.
import { fileURLToPath } from 'node:url';
import { install, unpack, versionOf } from '../comparison/cache.js';
import { previous } from '../comparison/previous-release.js';

const worker = fileURLToPath(new URL('worker.js', import.meta.url));

/** Workers inherit Node's options, such as `--cpu-prof`. */
const commandOf = (adapter) => [process.execPath, ...process.execArgv, '--expose-gc', worker, adapter];

/** @param {(adapter: string) => unknown} provide installs the library */
const library = (adapter, provide) => () => {
  provide(adapter);
  return commandOf(adapter);
};

/** @type {Record<string, import('../comparison/testbed.js').Peer>} */
export const peers = {
  conclave: { title: 'Conclave', server: 'etcd', isCurrent: true, command: () => commandOf('conclave') },
  'conclave-prefetch': { title: 'Conclave, prefetch', variantOf: 'conclave' },
  'conclave-batches': { title: 'Conclave, batch handler', variantOf: 'conclave' },
  [previous.commit]: {
    title: previous.title,
    server: 'etcd',
    command: library('previous-release', () => unpack(previous.commit)),
  },
  bullmq: {
    title: 'BullMQ',
    version: versionOf('bullmq'),
    server: 'Redis',
    command: library('bullmq', install),
  },
  'pg-boss': {
    title: 'pg-boss',
    version: versionOf('pg-boss'),
    server: 'PostgreSQL',
    command: library('pg-boss', install),
  },
  'pg-boss-batched': { title: 'pg-boss, batched', variantOf: 'pg-boss' },
  'graphile-worker': {
    title: 'graphile-worker',
    version: versionOf('graphile-worker'),
    server: 'PostgreSQL',
    command: library('graphile-worker', install),
  },
  'graphile-worker-batched': { title: 'graphile-worker, batched', variantOf: 'graphile-worker' },
};
