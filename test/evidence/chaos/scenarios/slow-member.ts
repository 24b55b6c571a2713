import { setTimeout as delay } from 'node:timers/promises';
import { type Entry, type Operation, operationsOf } from '../../history/record.js';
import { monotonicMs } from '../client/history-file.js';
import { checkRun } from '../check-run.js';
import { Testbed } from '../testbed.js';
import type { Scenario, ScenarioReport } from './scenario.js';
import { expectCoverage, lossesIn } from './under-faults.js';
import { until } from './until.js';

const ttlMs = 5_000;

// guarantees.md: etcd-leader-change
export const slowMember: Scenario = {
  number: 31,
  title: 'The leader has a slow disk, then is starved of CPU: no lease is lost',
  suite: 'standard',
  needs: ['strace', 'cpu quota'],
  /** The duration of each fault, in seconds. */
  repetitions: { full: 30, tenth: 5 },
  async run(report, repetitions) {
    const { seed } = report;
    await using testbed = await Testbed.start({
      ...{ workload: 'register', tier: 'loopback', clients: 4, ttlMs, seed, fsync: true },
    });
    const { rig } = testbed;
    const leader = (): Promise<number> => until('there is a leader', () => rig.leader());
    const spans: [name: string, from: number, to: number][] = [];
    const during = async (name: string, inject: () => Promise<() => Promise<void>>): Promise<void> => {
      const undo = await inject();
      const from = monotonicMs();
      await delay(repetitions * 1_000);
      await testbed.untilGrantSince(from);
      spans.push([name, from, monotonicMs()]);
      await undo();
    };
    await during('disk slow by 300 ms', async () => rig.slowDisk(await leader(), 300));
    await during('CPU limited to 1%', async () => rig.limitCpu(await leader(), 1));
    report.add([...(await testbed.settle()).violations, ...(await testbed.end())]);
    const evidence = await testbed.evidence();
    report.add(checkRun(testbed.workload, evidence));
    expectCoverage(report, 'register', evidence);
    for (const [name, from, to] of spans) measure(report, name, grantsWithin(evidence.entries, from, to));
    // Count losses over the whole run. A lease expires one TTL after its last renewal, when the member may
    // have recovered.
    const lost = lossesIn(evidence.entries).length;
    // A stall of the whole machine explains a loss: the clients cannot renew either.
    const { stallMs } = testbed.recorder;
    report.figure('holds lost, longest stall of the machine', `${lost}, ${stallMs} ms`);
    report.expect(lost === 0 || stallMs > ttlMs / 5, `${lost} holds were lost`);
    testbed.conclude(evidence, report.violations);
  },
};

const grantsWithin = (entries: readonly Entry[], from: number, to: number): Operation[] =>
  operationsOf(entries).filter(
    ({ call, outcome, returnedAt }) =>
      call === 'acquire' && outcome === 'ok' && from <= returnedAt && returnedAt <= to,
  );

function measure(report: ScenarioReport, name: string, acquired: readonly Operation[]): void {
  report.expect(acquired.length > 0, `${name}: no lock was acquired`);
  report.spread(
    `${name}: acquired`,
    acquired.map(({ invokedAt, returnedAt }) => returnedAt - invokedAt),
  );
}
