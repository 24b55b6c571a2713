/** The child process of `search`. It runs seeds until one violates the rule. See mutate.ts for how it is mutated. */
import type { Violation } from '../history/record.js';
import { drawFor } from '../simulation/plan.js';
import { run } from '../simulation/run.js';
import { simulatedWorkloadNamed } from '../simulation/workloads.js';
import type { Search, SearchResult } from './search.js';

// The process exits explicitly, because a mutated library may keep running forever.
process.once(
  'message',
  (search: Search) => void find(search).then((result) => process.send?.(result, () => process.exit(0))),
);
process.once('disconnect', () => process.exit(1));

async function find({
  workload: name,
  size,
  rule,
  what = '',
  firstSeed,
  lastSeed,
}: Search): Promise<SearchResult> {
  Error.stackTraceLimit = 3;
  const workload = simulatedWorkloadNamed(name);
  const otherRules = new Set<string>();
  for (let seed = firstSeed; seed <= lastSeed; seed++) {
    const { violations } = await run(drawFor(workload, size, seed), workload, { trace: false });
    const violation = violations.find(
      (each) => each.rule === rule && each.what.includes(what) && !isStale(each),
    );
    if (violation) return { seed, what: violation.what };
    for (const each of violations) otherRules.add(each.rule);
  }
  const others = otherRules.size > 0 ? `; they violate ${[...otherRules].join(', ')}` : '';
  return {
    what: `seeds ${firstSeed} to ${lastSeed} do not violate ${rule}${what && ` with "${what}"`}${others}`,
  };
}

/** Detects a mutant that no longer fits the surrounding code, and so causes a different bug than the intended one. */
function isStale({ rule, what }: Violation): boolean {
  return rule === 'error' && /^(?:Type|Reference|Syntax)Error\b|infinite timer loop/.test(what);
}
