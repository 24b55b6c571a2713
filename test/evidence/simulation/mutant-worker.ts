/**
 * The task of this child process, in which the library is mutated (see mutate.ts): run seeds until one kills
 * the mutant, and report the seed and the violation.
 */
import type { Violation } from '../history/record.js';
import { drawFor } from './plan.js';
import { run } from './run.js';
import { workloadNamed } from './workloads.js';

export interface Search {
  readonly workload: string;
  readonly size: 'micro' | 'full';
  readonly firstSeed: number;
  readonly lastSeed: number;
  /**
   * The invariant that must be violated.
   *
   * @default any violation that does not indicate a stale mutant
   */
  readonly rule?: string;
}

/** The result of a search. It is empty if no seed kills the mutant. */
export interface Found {
  readonly seed?: number;
  readonly rule?: string;
  readonly what?: string;
}

process.once('message', (search: Search) => void find(search));
// The parent is gone.
process.once('disconnect', () => process.exit(1));

async function find({ workload: name, size, firstSeed, lastSeed, rule }: Search): Promise<void> {
  Error.stackTraceLimit = 3;
  const workload = workloadNamed(name);
  let found: Found = {};
  for (let seed = firstSeed; seed <= lastSeed && found.seed === undefined; seed++) {
    const { violations } = await run(drawFor(workload, size, seed), workload, { trace: false });
    const violation = violations.find((each) => (rule === undefined ? !isRot(each) : each.rule === rule));
    if (violation) found = { seed, ...violation };
  }
  process.send?.(found);
  process.exit(0); // the mutated library may keep running forever
}

/**
 * Detects a stale mutant. It does not fit the surrounding code, so it causes a different bug than the
 * intended one.
 */
function isRot({ rule, what }: Violation): boolean {
  return rule === 'error' && /^(?:Type|Reference|Syntax)Error\b|infinite timer loop/.test(what);
}
