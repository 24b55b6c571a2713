import type { SimulatedWorkload } from './simulated-workload.js';
import { drawFor } from './plan.js';
import { run } from './run.js';

/** One kind of violation. */
export interface Finding {
  readonly rule: string;
  /** The first seed that shows it, and its description there. */
  readonly seed: number;
  readonly what: string;
  /** The number of seeds that show it. */
  readonly seeds: number;
}

/**
 * Runs micro seeds and collects the kinds of violations. Unlike a `Batch`, it continues after a failure, so it
 * suits a version with known bugs.
 */
export async function survey(
  workload: SimulatedWorkload,
  firstSeed: number,
  lastSeed: number,
): Promise<Finding[]> {
  const findings = new Map<string, Finding>();
  for (let seed = firstSeed; seed <= lastSeed; seed++) {
    const { violations } = await run(drawFor(workload, 'micro', seed), workload, { trace: false });
    const kinds = new Set<string>();
    for (const { rule, what: text } of violations) {
      const [what = ''] = text.split('\n');
      // Ids, revisions and facts vary between occurrences.
      const kind = `${rule} ${what.replace(/\{.*|; its keys.*|\(\w+ -> .*?\)|\S*\d\S*/g, '')}`;
      if (kinds.has(kind)) continue;
      kinds.add(kind);
      const first = findings.get(kind) ?? { rule, seed, what, seeds: 0 };
      findings.set(kind, { ...first, seeds: first.seeds + 1 });
    }
  }
  return [...findings.values()];
}
