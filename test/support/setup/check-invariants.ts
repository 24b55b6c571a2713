/** Fails a test during which the library violates one of its invariants (`src/base/invariant.ts`). */
import { afterAll, afterEach } from 'vitest';
import { setInvariantCheck } from '../../../src/base/invariant.js';

let violation: Error | undefined;

// Throwing here would change what the library does next, and the library could swallow the error.
setInvariantCheck((holds, statement) => {
  if (!holds) violation ??= new Error(`the library violates an invariant: ${statement}`);
});

afterEach(reportViolation);
afterAll(reportViolation);

function reportViolation(): void {
  const first = violation;
  violation = undefined;
  if (first) throw first;
}
