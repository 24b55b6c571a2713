// The job queues to compare, and the server that each one uses.
import { fileURLToPath } from 'node:url';
import { install } from '../comparison/cache.js';

const worker = fileURLToPath(new URL('worker.js', import.meta.url));

function installed(peer) {
  install(peer);
  return [process.execPath, worker, peer];
}

/** @type {Record<string, import('../comparison/field.js').Peer>} */
export const peers = {
  conclave: { title: 'Conclave', server: 'etcd', command: () => [process.execPath, worker, 'conclave'] },
  bullmq: { title: 'BullMQ', server: 'Redis', command: () => installed('bullmq') },
  'pg-boss': { title: 'pg-boss', server: 'PostgreSQL', command: () => installed('pg-boss') },
  'pg-boss-batched': { title: 'pg-boss, batched', variantOf: 'pg-boss' },
  'graphile-worker': {
    title: 'graphile-worker',
    server: 'PostgreSQL',
    command: () => installed('graphile-worker'),
  },
  'graphile-worker-batched': { title: 'graphile-worker, batched', variantOf: 'graphile-worker' },
};
