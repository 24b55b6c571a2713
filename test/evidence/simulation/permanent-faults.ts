import type { Workload } from '../workload/workload.js';
import { type Check, check } from './check.js';
import type { Fault } from './faults.js';
import type { Plan } from './plan.js';
import { run } from './run.js';

const ttlMs = 2_000;
/** The default request timeout of the etcd client. */
const requestLimitMs = 5_000;
const members = [0, 1, 2];
const directions = ['both', 'requests', 'replies'] as const;

/**
 * Permanently cuts the connection between one client and one member, in one or both directions. The other
 * members stay reachable. All clients must be served within three times the TTL, or within three times the
 * request timeout if the workload has no session.
 *
 * @param stride runs only every nth case. A multiple of 2 or 3 would always skip some directions or clients
 */
export async function runPermanentFaults(workload: Workload, stride: number): Promise<Check> {
  const { clients = 2, needsNoSession = false } = workload;
  const [limit, recoveryLimitMs] = needsNoSession
    ? ['request timeout', 3 * requestLimitMs]
    : ['TTL', 3 * ttlMs];
  const name = `${workload.name}: with one client permanently cut off from one member, all clients are served within 3 x ${limit}`;
  const faults = members.flatMap((member) =>
    directions.flatMap((blocks) =>
      Array.from({ length: clients }, (_, by): Fault => {
        return { at: 0, do: 'partition', by, member, blocks, refuses: false, forMs: Infinity };
      }),
    ),
  );
  const chosen = faults.filter((_, i) => i % stride === 0);
  for (const [i, fault] of chosen.entries()) {
    const plan: Plan = {
      workload: workload.name,
      seed: 1 + i,
      ttlMs,
      clockRates: Array.from({ length: clients }, () => 1),
      lengthMs: 1_000,
      faults: [],
      permanent: [fault],
      recoveryLimitMs,
      // Losses caused by the cut occur after one TTL at the earliest.
      quietMs: 2 * recoveryLimitMs,
    };
    const { violations } = await run(plan, workload, { trace: false });
    if (violations.length === 0) continue;
    const reason = violations.map(({ rule, what }) => `${rule}: ${what}`).join('; ');
    return check(name, false, `${JSON.stringify(plan)}: ${reason}`);
  }
  return check(name, true, `${chosen.length} cases`);
}
