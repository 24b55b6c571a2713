import { type Probe, probes as all } from '../../../src/base/probes.js';

const scheduleProbes: readonly Probe[] = ['queue.fire', 'queue.fired'];
/** The probes that the plans of most workloads do not draw from. */
const otherProbes: readonly Probe[] = [...scheduleProbes, 'recipe.watching'];

/**
 * The probes that some workload reaches, and that faults target. Seeds draw from this list, so its order
 * matters.
 */
export const probes: readonly Probe[] = all.filter((probe) => !otherProbes.includes(probe));

/** Returns the probes that a workload can reach. */
export function probesOf(workload: string): readonly Probe[] {
  return [...probes, ...(workload.endsWith('scheduled-queue') ? scheduleProbes : [])].filter((probe) =>
    ['barrier', 'queue', 'shards', 'hand-over'].every(
      (part) => !probe.startsWith(`${part}.`) || workload.endsWith(part),
    ),
  );
}
