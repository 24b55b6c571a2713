// `npm run bench -- queue`: job queues.
import { extremes } from './stress-tests.js';
import { peers } from './peers.js';
import { QueueSide } from './queue-driver.js';
import { scenarios, sizes } from './scenarios.js';

/** @type {import('../comparison/main.js').Subject} */
export const queues = { marks: 'queue ', peers, Side: QueueSide, sizes, scenarios, extremes };
