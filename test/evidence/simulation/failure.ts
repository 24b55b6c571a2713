import type { Fault } from './faults.js';
import type { Plan, Size } from './plan.js';
import type { Outcome } from './run.js';
import { replayCommand } from './trial.js';

/** A failing seed, with the information needed to reproduce it. */
export interface Failure {
  readonly seed: number;
  readonly size: Size['name'];
  /** The plan, reduced to the fewest faults that reproduce the failure. */
  readonly plan: Plan;
  /** A one-line description. */
  readonly summary: string;
  /** The full description. */
  readonly text: string;
}

const linesShown = 60;

/** Describes a failure and how to reproduce it. */
export function describeFailure(plan: Plan, size: Size['name'], outcome: Outcome): string {
  const { workload, seed, faults, ...rest } = plan;
  return [
    `${workload}, ${size}, seed ${seed}; to repeat: ${replayCommand({ workload, size, seed })}`,
    ...outcome.violations.slice(0, 5).map(({ rule, what }) => `  ${rule}: ${what}`),
    `  plan ${JSON.stringify(rest)}, the fewest faults that show it:`,
    ...faults.map((fault) => `    ${describeFault(fault)}`),
    '  the latest events:',
    ...outcome.timeline.slice(-linesShown).map((line) => `    ${line.slice(0, 300)}`),
    '  as an entry of corpus.json:',
    `    ${JSON.stringify(plan)}`,
  ].join('\n');
}

function describeFault({ at, do: what, ...rest }: Fault): string {
  return `at ${at} ms: ${what} ${JSON.stringify(rest)}`;
}
