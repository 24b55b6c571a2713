import { setTimeout as delay } from 'node:timers/promises';
import { operationsOf } from '../../history/record.js';
import { monotonicMs } from '../client/history-file.js';
import { checkRun } from '../check-run.js';
import { client, from, member } from '../rig/node.js';
import { range } from '../nemesis/targets.js';
import { Testbed } from '../testbed.js';
import type { Scenario } from './scenario.js';
import { expectCoverage } from './under-faults.js';

const losses = [0.1, 0.3, 0.5];

// guarantees.md: network-partition
export const lossyNetwork: Scenario = {
  number: 16,
  title:
    'All links delay packets by 40 ms, duplicate them and drop up to 50%: no invariant is violated, locks are acquired at 10% loss, and all clients recover',
  suite: 'standard',
  needs: ['netns'],
  /** The duration of each loss rate, in seconds. */
  repetitions: { full: 15, tenth: 5 },
  async run(report, repetitions) {
    const { seed } = report;
    await using testbed = await Testbed.start({
      workload: 'register',
      tier: 'netns',
      clients: 6,
      ttlMs: 5_000,
      seed,
    });
    const { rig } = testbed;
    const all = [...range(rig.members).map(member), ...range(rig.clients).map(client)];
    const spans: { readonly loss: number; readonly from: number; readonly to: number }[] = [];
    for (const loss of losses) {
      const quality = { loss, delayMs: 40, jitterMs: 10, duplicates: 0.02 };
      const undo = await rig.links.degrade(from(all, all), quality);
      const startedAt = monotonicMs();
      await delay(repetitions * 1_000);
      if (loss === losses[0]) await testbed.untilGrantSince(startedAt);
      spans.push({ loss, from: startedAt, to: monotonicMs() });
      await undo();
    }
    report.add([...(await testbed.settle()).violations, ...(await testbed.end())]);
    const evidence = await testbed.evidence();
    report.add(checkRun(testbed.workload, evidence));
    expectCoverage(report, 'register', evidence);
    const grants = operationsOf(evidence.entries).filter(
      ({ call, outcome }) => call === 'acquire' && outcome === 'ok',
    );
    for (const { loss, from, to } of spans) {
      const count = grants.filter(({ returnedAt }) => from <= returnedAt && returnedAt <= to).length;
      report.figure(
        `locks acquired at ${loss * 100}% loss`,
        `${count} in ${Math.round((to - from) / 1_000)} s`,
      );
      if (loss === losses[0]) report.expect(count > 0, `no lock was acquired at ${loss * 100}% loss`);
    }
    testbed.conclude(evidence, report.violations);
  },
};
