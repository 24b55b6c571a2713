// `npm run bench`: locks, semaphores and elections.
import { extremes } from './stress-tests.js';
import { peers } from './peers.js';
import { scenarios, sizes } from './scenarios.js';
import { LockSide } from './lock-driver.js';

/** @type {import('./main.js').Subject} */
export const locks = {
  marks: '',
  peers,
  Side: LockSide,
  sizes,
  scenarios,
  extremes,
  plot: 'locks.svg',
};
