import { bull } from './idioms/bull.js';
import { enqueueing } from './idioms/enqueueing.js';
import { failures } from './idioms/failures.js';
import { flows } from './idioms/flows.js';
import { managing } from './idioms/managing.js';
import { workers } from './idioms/workers.js';

export const idioms = {
  BullMQ: { ...enqueueing, ...workers, ...failures, ...flows, ...managing },
  Bull: bull,
};
export { observe } from './observe.js';
