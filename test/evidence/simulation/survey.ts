import { type Finding, Findings } from './findings.js';
import { drawFor } from './plan.js';
import { run } from './run.js';
import type { SimulatedWorkload } from './simulated-workload.js';

/**
 * Runs micro seeds and collects the kinds of violations, each with the first seed that shows it. Unlike a `Batch`,
 * it continues after a failure.
 */
export async function survey(
  workload: SimulatedWorkload,
  firstSeed: number,
  lastSeed: number,
): Promise<(Finding & { readonly seed: number })[]> {
  const findings = new Findings();
  for (let seed = firstSeed; seed <= lastSeed; seed++) {
    const { violations } = await run(drawFor(workload, 'micro', seed), workload, { trace: false });
    findings.add({ workload: workload.name, size: 'micro', seed }, violations);
  }
  return findings.all.map((finding) => ({ ...finding, seed: finding.examples[0].seed }));
}
