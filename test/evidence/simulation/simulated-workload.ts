import type { World } from '../../../src/testing/index.js';
import type { Workload } from '../workload/workload.js';
import type { Frontend } from './frontend.js';
import type { Plan, Size } from './plan.js';
import type { Outcome } from './run.js';

/** A workload that starts and stops processes instead of repeating rounds. It runs only in the simulation. */
export interface FleetWorkload extends Pick<
  Workload,
  'name' | 'weight' | 'skipsShortRun' | 'sometimes' | 'reached'
> {
  draw(size: Size['name'], seed: number): Plan;
  run(world: World, plan: Plan, frontend: Frontend): Promise<Outcome>;
}

export type SimulatedWorkload = Workload | FleetWorkload;
