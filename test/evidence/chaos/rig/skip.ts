import type { TestContext } from 'vitest';

/** Returns a `beforeEach` hook that skips the test with the given reason, if there is one. */
export function skipIf(reason: string | undefined): (context: TestContext) => void {
  return (context) => {
    if (reason !== undefined) context.skip(reason);
  };
}
