import type { ScenarioReport } from '../chaos/scenarios/scenario.js';

/** A long-running scenario that a connection must withstand. */
export interface EnduranceTest {
  readonly title: string;
  /** Returns a reason to skip if this machine cannot run the scenario. */
  skipReason(): string | undefined;
  run(report: ScenarioReport, isLong: boolean): Promise<void>;
}
