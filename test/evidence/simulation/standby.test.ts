import { expect, it } from 'vitest';
import type { Change } from '../history/record.js';
import { drawFor } from './plan.js';
import { run } from './run.js';
import { workloadNamed } from './workloads.js';

/** Counts the writes that left a ticket unchanged. */
function countMarks(changes: readonly Change[]): number {
  const values = new Map<string, string>();
  return changes.filter(({ key, value, version }) => {
    if (version === 1) values.set(key, value);
    return version === 2 && value.includes('"rule"') && values.get(key) === value;
  }).length;
}

it.each(['semaphore', 'resized-semaphore', 'mixed-semaphore', 'rw-lock', 'rate'])(
  'the workload %s passes with enough clients for standby',
  async (name) => {
    const workload = { ...workloadNamed(name), clients: 24 };
    let marks = 0;
    for (let seed = 1; seed <= 2; seed++) {
      const { violations, changes } = await run(drawFor(workload, 'micro', seed), workload, { trace: false });
      expect(violations, `seed ${seed}`).toEqual([]);
      marks += countMarks(changes);
    }
    expect(marks).toBeGreaterThan(0);
  },
);
