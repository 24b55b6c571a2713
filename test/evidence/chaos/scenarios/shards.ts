import { numberOf } from '../../history/facts.js';
import { notesOf } from '../../history/record.js';
import type { Evidence } from '../../workload/workload.js';
import type { Scenario } from './scenario.js';
import { crashesAndPauses, runUnderFaults } from './under-faults.js';

// guarantees.md: one-shard-owner
export const shardOwners: Scenario = {
  number: 34,
  title:
    'Shards among clients that join, leave, crash and pause: one owner each, minimal rebalancing, all owned again in the end',
  suite: 'standard',
  needs: [],
  /** Seconds of random faults, after one fault of each kind. */
  repetitions: { full: 60, tenth: 1 },
  async run(report, seconds) {
    const { evidence } = await runUnderFaults(report, {
      ...{ workload: 'shards', clients: 4, ttlMs: 2_000, seconds },
      ...{ nemeses: crashesAndPauses, eachFirst: true, lengthMs: [100, 1_500], pauseMs: [0, 500] },
    });
    const handovers = countHandovers(evidence);
    report.figure('handovers of a shard to another client', handovers);
    report.expect(handovers > 0, 'no shard changed its owner');
  },
};

function countHandovers({ entries }: Evidence): number {
  const owners = new Map<number, string>();
  let handovers = 0;
  for (const { what, client, facts } of notesOf(entries)) {
    if (what !== 'begin') continue;
    const shard = numberOf(facts, 'shard');
    if ((owners.get(shard) ?? client) !== client) handovers++;
    owners.set(shard, client);
  }
  return handovers;
}
