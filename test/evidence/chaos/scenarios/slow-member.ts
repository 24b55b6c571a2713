import { setTimeout as delay } from 'node:timers/promises';
import { type Entry, type Operation, operationsOf } from '../../history/record.js';
import { monotonicMs } from '../client/paper.js';
import { judge } from '../judge.js';
import { Stage } from '../stage.js';
import type { Scenario, Stand } from './scenario.js';
import { expectJudged, lossesIn } from './under-faults.js';
import { until } from './until.js';

const ttlMs = 5_000;

// guarantees.md: etcd-leader-change
export const slowMember: Scenario = {
  number: 31,
  title: 'The leader has a slow disk, then is starved of CPU: no lease is lost',
  tier: 'P',
  needs: ['strace', 'cpu quota'],
  /** The duration of each fault, in seconds. */
  repetitions: { full: 30, tenth: 5 },
  async run(stand, repetitions) {
    const { seed } = stand;
    await using stage = await Stage.start({
      ...{ workload: 'register', tier: 'loopback', clients: 4, ttlMs, seed, fsync: true },
    });
    const { rig } = stage;
    const leader = (): Promise<number> => until('there is a leader', () => rig.leader());
    const spans: [name: string, from: number, to: number][] = [];
    const during = async (name: string, begin: () => Promise<() => Promise<void>>): Promise<void> => {
      const undo = await begin();
      const from = monotonicMs();
      await Promise.all([delay(repetitions * 1_000), stage.nextGrant()]);
      spans.push([name, from, monotonicMs()]);
      await undo();
    };
    await during('disk slow by 300 ms', async () => rig.slowDisk(await leader(), 300));
    await during('processor at 1 %', async () => rig.limitCpu(await leader(), 1));
    stand.add([...(await stage.settle()).violations, ...(await stage.end())]);
    const evidence = await stage.evidence();
    stand.add(judge(stage.workload, evidence));
    expectJudged(stand, 'register', evidence);
    for (const [name, from, to] of spans) report(stand, name, grantsWithin(evidence.entries, from, to));
    // Count losses over the whole run. A lease expires one TTL after its last renewal, when the member may
    // have recovered.
    const lost = lossesIn(evidence.entries).length;
    // A stall of the whole machine explains a loss: the clients cannot renew either.
    const { stallMs } = stage.recorder;
    stand.figure('holds lost, longest stall of the machine', `${lost}, ${stallMs} ms`);
    stand.expect(lost === 0 || stallMs > ttlMs / 5, `${lost} holds were lost`);
    stage.conclude(evidence, stand.violations);
  },
};

const grantsWithin = (entries: readonly Entry[], from: number, to: number): Operation[] =>
  operationsOf(entries).filter(
    ({ call, outcome, returnedAt }) =>
      call === 'acquire' && outcome === 'ok' && from <= returnedAt && returnedAt <= to,
  );

function report(stand: Stand, name: string, acquired: readonly Operation[]): void {
  stand.expect(acquired.length > 0, `${name}: nobody has acquired anything`);
  stand.spread(
    `${name}: acquired`,
    acquired.map(({ invokedAt, returnedAt }) => returnedAt - invokedAt),
  );
}
