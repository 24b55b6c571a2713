// Measures how etcd's CPU time per acquisition grows when a lock is used many times without compaction.
import { median } from './median.js';

const sessions = 8;
const batches = 5;
const hour = 3_600_000;

/**
 * @param {import('./side.js').Side} side
 * @param {number} uses the total number of acquisitions
 * @returns {Promise<number | undefined>} the growth factor, or undefined if the system does not report CPU
 *   time
 */
export async function growth(side, uses) {
  const use = (changes) => side.measure({ use: 'lock', name: 'old', tasks: 1, forMs: hour, ...changes });
  const perBatch = Math.min(1_000, uses / batches / 2);
  const cost = async () => {
    const values = [];
    for (let i = 0; i < batches; i++)
      values.push((await use({ sessions, times: perBatch / sessions })).serverCpuMs);
    return median(values).value;
  };
  const first = await cost();
  const between = uses - 2 * batches * perBatch;
  // Tasks that share a session are faster, and create the same amount of history.
  if (between > 0) await use({ sessions: 1, tasks: sessions, times: between / sessions });
  const factor = (await cost()) / first;
  return Number.isFinite(factor) ? factor : undefined;
}
