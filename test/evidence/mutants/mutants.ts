import { barrierMutants } from './barrier.js';
import { baseMutants } from './base.js';
import { configMutants } from './config.js';
import { counterMutants } from './counter.js';
import { credentialMutants } from './credentials.js';
import { dashboardMutants } from './dashboard.js';
import { electionMutants } from './election.js';
import { holdMutants } from './hold.js';
import { jobTypeMutants } from './job-types.js';
import { leasePoolMutants } from './lease-pool.js';
import { waitQueueMutants } from './wait-queue.js';
import { lockMutants } from './lock.js';
import { loggingMutants } from './logging.js';
import { membershipMutants } from './membership.js';
import { memoryMutants } from './memory.js';
import type { Mutant } from './mutant.js';
import { nestjsMutants } from './nestjs.js';
import { nodeCronMutants } from './node-cron.js';
import { onceMutants } from './once.js';
import { outboxMutants } from './outbox.js';
import { queueManageMutants } from './queue-manage.js';
import { queueMutants } from './queue.js';
import { rateMutants } from './rate.js';
import { sessionMutants } from './session.js';
import { shutdownMutants } from './shutdown.js';
import { simulatedLimitMutants } from './simulated-limits.js';
import { storeMutants } from './store.js';
import { threadMutants } from './thread.js';

/** Each file is named after the folder of `src` or the feature that its mutants change. */
export const mutants: readonly Mutant[] = [
  ...memoryMutants,
  ...storeMutants,
  ...credentialMutants,
  ...sessionMutants,
  ...leasePoolMutants,
  ...threadMutants,
  ...waitQueueMutants,
  ...holdMutants,
  ...lockMutants,
  ...electionMutants,
  ...barrierMutants,
  ...onceMutants,
  ...queueManageMutants,
  ...queueMutants,
  ...jobTypeMutants,
  ...membershipMutants,
  ...configMutants,
  ...counterMutants,
  ...rateMutants,
  ...baseMutants,
  ...dashboardMutants,
  ...nestjsMutants,
  ...nodeCronMutants,
  ...outboxMutants,
  ...shutdownMutants,
  ...loggingMutants,
  ...simulatedLimitMutants,
];
