/**
 * Locks, leader election, job queues and cron jobs for NestJS 11 and 12. Requires `@nestjs/common` and
 * `@nestjs/core`.
 *
 * @module conclave/nestjs
 */
export { ConclaveModule, InjectConclave } from './conclave-module.js';
export { CronOnce, type CronOnceOptions } from './cron-once.js';
export { ConclaveHealthIndicator, type HealthStatus } from './health-indicator.js';
export {
  type AsyncMethodDecorator,
  currentHold,
  Locked,
  type LockedOptions,
  type LockNames,
} from './locked.js';
export { OnLeader, type OnLeaderOptions } from './on-leader.js';
export type { ConclaveModuleAsyncOptions, ConclaveModuleOptions } from './options.js';
export { Processor, type ProcessorOptions } from './processor.js';
