// Measures how etcd's CPU time per acquisition grows when a lock is used many times without compaction.
import { Testbed } from './testbed.js';
import { LockDriver } from './lock-driver.js';
import { median } from './statistics.js';
import { peers } from './peers.js';

const sessions = 8;
const batches = 5;
const hour = 3_600_000;

/**
 * Starts its own etcd. On etcd 3.4, transactions cost more after thousands of keys were deleted at once, as
 * happens when the leases of an earlier scenario expire: each one copies a read buffer that grew to hold them.
 *
 * @param {number} uses the total number of acquisitions
 * @returns {Promise<number | undefined>} the growth factor, or undefined if the system does not report CPU
 *   time
 */
export async function growth(uses) {
  const testbed = await Testbed.open({ peers, Driver: LockDriver }, ['conclave']);
  try {
    if ('conclave' in testbed.missing)
      throw new Error(`history-growth could not start: ${testbed.missing.conclave}`);
    return await growthOn(testbed.drivers.conclave, uses);
  } finally {
    await testbed.close();
  }
}

/** @param {LockDriver} driver @param {number} uses */
async function growthOn(driver, uses) {
  const use = (changes) =>
    driver.measure({ use: 'lock', name: 'old', tasks: 1, durationMs: hour, ...changes });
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
