import { MessageChannel } from 'node:worker_threads';
import type { Drain } from '../../../src/testing/index.js';
import type { Workload } from '../workload/workload.js';
import { type Check, check } from './check.js';
import { drawFor } from './plan.js';
import { run } from './run.js';

/**
 * An alternative to the World's way of draining pending promises: waits for a message that it sends to
 * itself.
 */
function messages(): { readonly drain: Drain; close(): void } {
  const { port1, port2 } = new MessageChannel();
  const waiting: (() => void)[] = [];
  port2.on('message', () => waiting.shift()?.());
  return {
    drain: () =>
      new Promise((resolve) => {
        waiting.push(resolve);
        port1.postMessage(undefined);
      }),
    close: () => port1.close(),
  };
}

/**
 * Runs each seed twice, and a third time with a different way of draining. All three trace hashes must match.
 */
export async function checkDeterminism(workloads: readonly Workload[], seeds: number): Promise<Check> {
  const other = messages();
  const differing: string[] = [];
  const hashes = new Set<string>();
  for (let seed = 1; seed <= seeds; seed++) {
    const workload = workloads[seed % workloads.length];
    if (workload === undefined) continue;
    const plan = drawFor(workload, 'micro', seed);
    const first = await run(plan, workload);
    const second = await run(plan, workload);
    const third = await run(plan, workload, { drain: other.drain });
    hashes.add(first.traceHash);
    if (new Set([first, second, third].map(({ traceHash }) => traceHash)).size > 1)
      differing.push(`${workload.name} ${seed}`);
  }
  other.close();
  const passed = differing.length === 0 && hashes.size === seeds;
  const details =
    differing.length > 0 ? `traces differ: ${differing.join(', ')}` : `${hashes.size} distinct traces`;
  return check(
    `${seeds} seeds produce the same trace when repeated, and with a different way of draining promises`,
    passed,
    details,
  );
}
