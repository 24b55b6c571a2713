import type { Stand } from '../chaos/scenarios/scenario.js';

/** A long-running scenario that a connection must withstand. */
export interface Endurance {
  readonly title: string;
  /** Returns a reason to skip if this machine cannot run the scenario. */
  lack(): string | undefined;
  run(stand: Stand, isLong: boolean): Promise<void>;
}
