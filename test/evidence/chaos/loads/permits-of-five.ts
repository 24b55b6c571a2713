import { permitsOf } from '../../workload/semaphore.js';
import type { Workload } from '../../workload/workload.js';

/** Two semaphores, with five and two permits, for any number of clients. */
export const permitsOfFive: Workload = { name: 'permits-of-five', ...permitsOf({ s: 5, t: 2 }) };
