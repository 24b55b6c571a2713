import { type Check, check } from '../simulation/check.js';
import { drawFor } from '../simulation/plan.js';
import { run } from '../simulation/run.js';
import { simulatedWorkloads } from '../simulation/workloads.js';
import { publicOptions } from './public-options.js';
import { recordUses } from './record-uses.js';
import { unusedOptions } from './unused-options.js';

/** The seeds of each workload. More than the minimum run only while an option is missing. */
const [minSeeds, maxSeeds] = [10, 50];

/** Checks that each option of the primitives is either passed by a workload or listed as unused, and not both. */
export async function checkOptions(root: string): Promise<Check[]> {
  const options = publicOptions(`${root}dist`);
  const names = [...new Set(options.map(({ name }) => name))];
  const listed = Object.values(unusedOptions).flat();
  using used = await recordUses(options);
  const missing = (): string[] => names.filter((name) => !used.names.has(name) && !listed.includes(name));
  let seeds = 0;
  while (seeds < (missing().length > 0 ? maxSeeds : minSeeds)) {
    seeds++;
    const size = seeds % 10 === 0 ? 'full' : 'micro';
    for (const workload of simulatedWorkloads)
      await run(drawFor(workload, size, seeds), workload, { trace: false });
  }
  const stale = listed.filter((name) => used.names.has(name) || !names.includes(name));
  const totals = `${used.names.size} of ${names.length} options are used in ${seeds} seeds of each workload`;
  return [
    check(
      'every option is used by a workload, or has a reason in unused-options.ts',
      missing().length === 0,
      [totals, ...missing()].join('\n  '),
    ),
    check('every option in unused-options.ts exists and is unused', stale.length === 0, stale.join(', ')),
  ];
}
