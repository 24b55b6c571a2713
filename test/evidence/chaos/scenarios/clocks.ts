import { setTimeout as delay } from 'node:timers/promises';
import { EtcdTransport } from '../../../../src/transport/etcd/transport.js';
import { Conclave } from '../../../../src/index.js';
import { Random } from '../../../../src/testing/random.js';
import { Clock } from '../client/clock.js';
import { checkRun } from '../check-run.js';
import { pick, range } from '../nemesis/targets.js';
import { Recorder } from '../recorder.js';
import { between, client, member } from '../rig/node.js';
import { MemberClocks } from '../rig/member-clock.js';
import { Rig } from '../rig/rig.js';
import { injectFaults } from '../run.js';
import { namespace, Testbed } from '../testbed.js';
import type { Scenario, ScenarioReport } from './scenario.js';
import { expectCoverage, expectInjected, lossesIn, runUnderFaults } from './under-faults.js';
import { until } from './until.js';

// guarantees.md: clock-jump
export const clocks: Scenario = {
  number: 14,
  title:
    'Client clocks at half or double speed, or jumping by 30 s: stale writes are fenced; with a skew of up to 20%, holders detect their loss in time',
  suite: 'long',
  needs: [],
  /** The duration in seconds. */
  repetitions: { full: 120, tenth: 12 },
  async run(report, seconds) {
    const options = { workload: 'register', clients: 6, ttlMs: 3_000, seconds: seconds / 3 };
    await runUnderFaults(report, {
      ...{ ...options, clockRates: [0.5, 2, 1.2, 1, 0.5, 0.5], lengthMs: [3_000, 6_000] },
      nemeses: ['the holder stopped', 'the holder cut off from all members'],
    });
    for (const workload of ['register', 'retry-queue'])
      await runUnderFaults(report, {
        ...{ ...options, workload, clients: 4, lengthMs: [500, 4_000] },
        nemeses: ['the wall clock of a client jumps', 'the holder stopped'],
      });
    const slow = await heldAtExpiry(1 / 1.2);
    const tooSlow = await heldAtExpiry(1 / 2);
    report.figure('reported as held after the lease expired, at clock rate 1/1.2', describeHeld(slow));
    report.figure('reported as held at clock rate 1/2, which needs fencing', describeHeld(tooSlow));
    report.expect(!slow.includes(true), 'a clock slower by a fifth was not tolerated');
    report.expect(
      tooSlow.includes(true),
      'inconclusive: a client at half the clock rate detected its loss in time',
    );
  },
};

/** The faults of the leader's clock: a rate and a jump. */
const clockFaults = [
  { rate: 2, jumpMs: 0 },
  { rate: 0.5, jumpMs: 0 },
  { rate: 1, jumpMs: 30_000 },
  { rate: 1, jumpMs: -30_000 },
];
const clockFaultMs = 4_000;

// guarantees.md: clock-jump
export const leaderClock: Scenario = {
  number: 14,
  title:
    "The etcd leader's clock at half or double speed, or jumping by 30 s: leases expire early or late, and stale writes are fenced",
  suite: 'long',
  needs: ['gcc'],
  /** The duration in seconds. */
  repetitions: { full: 40, tenth: 10 },
  run: misleadLeader,
};

/** Pauses and partitions holders while the etcd leader's clock is skewed. */
async function misleadLeader(report: ScenarioReport, seconds: number): Promise<void> {
  const { seed } = report;
  const random = new Random(seed).split(3);
  using clocks = new MemberClocks(3);
  const options = { workload: 'register', tier: 'loopback', clients: 4, ttlMs: 3_000, seed } as const;
  await using testbed = await Testbed.start({ ...options, enter: clocks.enter });
  const ahead = range(testbed.rig.members).map(() => 0);
  const term = await testbed.rig.term();
  const done: string[] = [];
  const stop = new AbortController();
  const misleading = (async () => {
    while (!stop.signal.aborted) {
      const member = await testbed.rig.leader();
      if (member !== undefined) {
        const { rate, jumpMs } = pick(random, clockFaults);
        const aheadMs = (ahead[member] ?? 0) + jumpMs;
        ahead[member] = aheadMs;
        clocks.set(member, { rate, aheadMs });
        await delay(clockFaultMs, undefined, { signal: stop.signal }).catch(() => {});
        // Keep the offset, because setting the clock back would delay etcd's timers.
        clocks.set(member, { aheadMs });
        done.push(jumpMs === 0 ? `rate ${rate}` : `${jumpMs / 1_000} s`);
      } else await delay(100);
    }
  })();
  const nemeses = ['the holder stopped', 'the holder cut off from all members'];
  const schedule = await injectFaults(testbed, { ...options, nemeses, seconds });
  stop.abort();
  await misleading;
  const elections = (await testbed.rig.term()) - term;
  report.add([...(await testbed.settle()).violations, ...(await testbed.end())]);
  const evidence = await testbed.evidence();
  report.add(checkRun(testbed.workload, evidence));
  const losses = lossesIn(evidence.entries).length;
  report.figure(
    'the clock of the leader',
    `${done.join(', ')}: ${losses} holds lost, ${elections} elections`,
  );
  expectInjected(report, 'register', schedule);
  expectCoverage(report, 'register', evidence);
  report.expect(done.length > 0, 'inconclusive: no clock fault was injected');
  testbed.conclude(evidence, report.violations, { schedule });
}

const describeHeld = (checks: readonly boolean[]): string =>
  `${checks.filter((isHeld) => isHeld).length} of ${checks.length}`;

/**
 * Partitions holders whose clocks run at the given rate.
 *
 * @returns the result of each holder's `isHeld()` when its ticket was deleted
 */
async function heldAtExpiry(rate: number): Promise<boolean[]> {
  const slots = range(5);
  await using rig = await Rig.start({ tier: 'loopback', clients: slots.length });
  await using recorder = new Recorder(rig.endpoints);
  const runtime = new Clock(rate).runtime();
  const clients = slots.map((slot) => {
    const transport = new EtcdTransport({
      endpoints: rig.endpointsFor(slot),
      runtime,
      dialTimeoutMs: 5_000,
    });
    return Conclave.over(transport, { runtime, namespace, sessionTtlMs: 3_000 });
  });
  const holds = await Promise.all(clients.map((each, i) => each.mutex(`slow-${i}`).acquire()));
  const checks = new Map<string, boolean>();
  recorder.onChange(({ key, type }) => {
    const hold = holds.find((each) => each.key === key);
    if (hold && type === 'delete') checks.set(key, hold.isHeld());
  });
  await rig.links.cut(between(slots.map(client), range(rig.members).map(member)));
  await until('all leases expire', () => checks.size === holds.length);
  await rig.links.heal();
  await Promise.all(clients.map((each) => each.close()));
  return [...checks.values()];
}
