import type { Probe } from '../../../src/base/probes.js';
import { textOf } from '../history/facts.js';
import { notesOf } from '../history/record.js';
import type { Workload } from '../workload/workload.js';
import { type Check, check } from './check.js';
import type { Fault, ProbeEffect } from './faults.js';
import type { Plan } from './plan.js';
import { run } from './run.js';

const probeEffects: readonly ProbeEffect[] = ['crash', 'pause', 'partition', 'expire'];
const pauseMs = 4_000;

/**
 * Returns every placement of one fault: each kind of fault, for each of two clients, on its first pass of
 * each probe.
 */
function faultsAt(probes: readonly Probe[]): Fault[] {
  return probes.flatMap((probe) =>
    probeEffects.flatMap((effect) =>
      [0, 1].map((by): Fault => ({ at: 0, do: 'atProbe', by, probe, effect, forMs: pauseMs })),
    ),
  );
}

/**
 * Injects two faults at every pair of placements, with two clients. Reports how often both faults fired, and
 * fails if a probe was never reached.
 *
 * @param stride runs only every nth pair. It must be odd, or the second fault would never hit one of the two
 *   clients
 */
export async function runPlacements(
  workload: Workload,
  probes: readonly Probe[],
  stride: number,
): Promise<Check> {
  const all = faultsAt(probes);
  const name = `${workload.name}: two faults at every pair of probes`;
  const never = new Set<string>(probes);
  let [runs, both] = [0, 0];
  for (let i = 0; i < all.length ** 2; i += stride) {
    const faults = [all[Math.floor(i / all.length)], all[i % all.length]].filter(
      (fault) => fault !== undefined,
    );
    const plan: Plan = {
      workload: workload.name,
      seed: 1 + i,
      ttlMs: 2_000,
      clockRates: [1, 1],
      lengthMs: 5_000,
      faults,
    };
    const { violations, entries } = await run(plan, workload, { trace: false });
    const injected = notesOf(entries).filter(({ what }) => what.startsWith('sudden '));
    for (const { facts } of injected) never.delete(textOf(facts, 'probe'));
    runs++;
    if (injected.length === 2) both++;
    if (violations.length === 0) continue;
    const reason = violations.map(({ rule, what }) => `${rule}: ${what}`).join('; ');
    return check(name, false, `${JSON.stringify(plan)}: ${reason}`);
  }
  const missing = never.size === 0 ? '' : `, probes never reached: ${[...never].join(', ')}`;
  return check(
    name,
    never.size === 0,
    `${runs} of ${all.length ** 2} pairs, both faults fired in ${both}${missing}`,
  );
}
