import { expect, it } from 'vitest';
import { mutex } from '../workload/mutex.js';
import { leakThreshold, retainedFunctions } from './leaks.js';

// `npm run simulate -- --only leaks` checks every workload.
it('finished calls retain nothing in the process', async () => {
  expect(await retainedFunctions(mutex)).toBeLessThan(leakThreshold);
});
