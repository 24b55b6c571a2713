// The adapter for the current Conclave with format 2 of queues, which applications do not get yet.
globalThis[Symbol.for('conclave.queueFormat')] = 2;

export { open } from './conclave.js';
