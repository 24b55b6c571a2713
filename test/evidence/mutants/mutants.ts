import { barrierMutants } from './barrier.js';
import { baseMutants } from './base.js';
import { clientMutants } from './client.js';
import { configurationMutants } from './configuration.js';
import { coreMutants } from './core.js';
import { electionMutants } from './election.js';
import { lockMutants } from './lock.js';
import type { Mutant } from './mutant.js';
import { onceMutants } from './once.js';
import { queueMutants } from './queue.js';
import { queueListsMutants } from './queue-lists.js';
import { sharedStateMutants } from './shared-state.js';
import { storeMutants } from './store.js';

/** Each list, except that of the configuration, is named after the folder of `src` that its mutants change. */
export const mutants: readonly Mutant[] = [
  ...barrierMutants,
  ...baseMutants,
  ...clientMutants,
  ...configurationMutants,
  ...coreMutants,
  ...electionMutants,
  ...lockMutants,
  ...onceMutants,
  ...queueMutants,
  ...queueListsMutants,
  ...sharedStateMutants,
  ...storeMutants,
];
