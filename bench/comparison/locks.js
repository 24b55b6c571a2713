// `npm run bench`: locks, semaphores and elections.
import { stressTests } from './stress-tests.js';
import { peers } from './peers.js';
import { scenarios, sizes } from './scenarios.js';
import { LockDriver } from './lock-driver.js';

/** @type {import('./main.js').Suite} */
export const locks = {
  markerPrefix: '',
  peers,
  Driver: LockDriver,
  sizes,
  scenarios,
  stressTests,
  plot: 'locks.svg',
};
