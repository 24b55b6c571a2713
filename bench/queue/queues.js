// `npm run bench -- queue`: job queues.
import { stressTests } from './stress-tests.js';
import { peers } from './peers.js';
import { QueueDriver } from './queue-driver.js';
import { scenarios, sizes } from './scenarios.js';

/** @type {import('../comparison/main.js').Suite} */
export const queues = { markerPrefix: 'queue ', peers, Driver: QueueDriver, sizes, scenarios, stressTests };
