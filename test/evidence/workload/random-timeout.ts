import type { Random } from '../../../src/testing/random.js';

/**
 * Draws a finite timeout for waiting for other clients. It is sometimes too short, and otherwise long enough
 * once the faults have stopped.
 */
export function randomTimeoutMs(random: Random): number {
  return random.next() < 0.2 ? Math.ceil(random.between(0, 400)) : Math.ceil(random.between(1_000, 8_000));
}
