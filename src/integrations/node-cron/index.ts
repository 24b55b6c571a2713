/**
 * Runs each occurrence of a node-cron task in only one of many processes.
 *
 * @module conclave/node-cron
 */
export { type CronCoordinator, runCoordinator } from './run-coordinator.js';
export type { CronRun } from './run-log.js';
