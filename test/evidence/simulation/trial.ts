import type { Size } from './plan.js';

/** Identifies one run of the simulation. */
export interface Trial {
  readonly workload: string;
  readonly size: Size['name'];
  readonly seed: number;
}

/** Returns the command that runs a trial again, and shrinks its plan if it fails. */
export function replayCommand({ workload, size, seed }: Trial): string {
  return `npm run simulate -- --workload ${workload} --size ${size} --seed ${seed}`;
}
