import { readFileSync } from 'node:fs';
import type { Violation } from '../history/record.js';
import { type Check, check } from './check.js';
import type { Plan } from './plan.js';
import { run } from './run.js';
import { simulatedWorkloadNamed } from './workloads.js';

/** A plan that once failed, with a description of the bug. */
export interface Regression {
  /**
   * What was changed to make the plan pass. `guarantee` means that the library's behavior was accepted, and that the
   * manual now promises less.
   */
  readonly bugOf: 'library' | 'checker' | 'guarantee';
  /** Describes the bug. For a guarantee, it states what is no longer promised. */
  readonly what: string;
  readonly plan: Plan;
}

/**
 * Replays every plan that once failed, and checks that it passes. A plan with rounds runs with both kinds of
 * scheduling, because it may reach its bug only with the kind under which it was recorded. Fleets have only one kind.
 */
export async function runCorpus(): Promise<Check[]> {
  const path = new URL('corpus.json', import.meta.url);
  const corpus = JSON.parse(readFileSync(path, 'utf8')) as readonly Regression[];
  const checks: Check[] = [];
  for (const { what, plan, bugOf } of corpus) {
    const violations: Violation[] = [];
    const workload = simulatedWorkloadNamed(plan.workload);
    const plans: Plan[] =
      'run' in workload
        ? [plan]
        : (['production', 'immediate'] as const).map((scheduling) => ({ ...plan, scheduling }));
    for (const each of plans) {
      const outcome = await run(each, workload, { trace: false });
      violations.push(...outcome.violations);
    }
    const details = violations.map(({ rule, what: how }) => `${rule}: ${how}`).join('; ');
    checks.push(check(`corpus: ${bugOf}: ${plan.workload}: ${what}`, violations.length === 0, details));
  }
  return checks;
}
