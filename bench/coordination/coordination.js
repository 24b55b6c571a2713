// `npm run bench -- coordination`: elections and barriers.
import { join } from 'node:path';
import { buildGoPeer, versionOf } from '../comparison/cache.js';
import { CoordinationDriver } from './coordination-driver.js';
import { stressTests } from './stress-tests.js';
import { scenarios, sizes } from './scenarios.js';

const worker = join(import.meta.dirname, 'worker.js');

/** @type {import('../comparison/main.js').Suite} */
export const coordination = {
  markerPrefix: 'coordination ',
  peers: {
    conclave: {
      title: 'Conclave',
      server: 'etcd',
      isCurrent: true,
      command: () => [process.execPath, worker, 'conclave'],
    },
    go: {
      title: "etcd's Go client",
      version: versionOf('go'),
      server: 'etcd',
      command: () => [buildGoPeer('coordination')],
    },
  },
  baseline: 'go',
  Driver: CoordinationDriver,
  sizes,
  scenarios,
  stressTests,
};
