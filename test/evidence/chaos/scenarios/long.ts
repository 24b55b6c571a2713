import { setTimeout as delay } from 'node:timers/promises';
import { connect } from '../../../../src/index.js';
import { Random } from '../../../../src/testing/random.js';
import { notesOf } from '../../history/record.js';
import type { Evidence } from '../../workload/workload.js';
import { monotonicMs } from '../client/history-file.js';
import { replaceMember } from '../../../support/rig/replace-member.js';
import { checkRun } from '../check-run.js';
import { compacted, defragmented } from '../nemesis/maintenance.js';
import { anyClient, range } from '../nemesis/targets.js';
import type { Footprint } from '../client-process.js';
import { Rig } from '../rig/rig.js';
import { type RunOptions, injectFaults } from '../run.js';
import { namespace, Testbed } from '../testbed.js';
import { agesOf, orphanedTicketsIn } from './orphaned-tickets.js';
import type { Scenario, ScenarioReport } from './scenario.js';
import { checkWakeUps } from './wake-ups.js';
import { deathsOfMembers, expectCoverage, expectInjected, lossesIn, runUnderFaults } from './under-faults.js';

// guarantees.md: etcd-leader-change
export const allKilled: Scenario = {
  number: 17,
  title:
    'All members are killed together and restarted: no invariant is violated, and all clients make progress',
  suite: 'long',
  needs: [],
  repetitions: { full: 4, tenth: 1 },
  async run(report, repetitions) {
    for (const workload of ['register', 'queue', 'election'])
      await runUnderFaults(report, {
        ...{ workload, clients: 4, ttlMs: 3_000, seconds: 3_600, limit: repetitions, fsync: true },
        ...{ nemeses: ['all members killed'], lengthMs: [5_000, 5_000], pauseMs: [2_000, 6_000] },
      });
  },
};

// guarantees.md: etcd-compaction
// guarantees.md: worker-outage
export const compactions: Scenario = {
  number: 18,
  title:
    'History is compacted every 200 ms and members are defragmented: no wake-up is missed, and no client hangs',
  suite: 'long',
  needs: [],
  /** The duration in seconds. */
  repetitions: { full: 300, tenth: 12 },
  async run(report, seconds) {
    for (const workload of ['mutex', 'queue', 'double-barrier', 'election']) {
      const share = seconds / 8;
      const options = { workload, clients: 4, ttlMs: 3_000, seconds: share };
      const throughout = ['history compacted all the time', 'members defragmented all the time'];
      const { evidence } = await runUnderFaults(report, { ...options, throughout, nemeses: [] });
      checkWakeUps(report, workload, evidence);
      expectMaintenance(report, { name: workload, seconds: share, evidence });
      const nemeses = ['a client stopped', 'a client cut off from a member'];
      const hit = await runUnderFaults(report, { ...options, throughout, nemeses });
      const name = `${workload} among faults`;
      expectMaintenance(report, { name, seconds: share, evidence: hit.evidence });
    }
  },
};

/**
 * Expects at least a tenth of the scheduled compactions and defragmentations, since a slow machine completes
 * fewer.
 */
function expectMaintenance(report: ScenarioReport, { name, seconds, evidence }: Maintained): void {
  for (const { note, intervalMs } of [compacted, defragmented]) {
    const times = notesOf(evidence.entries).filter(({ what }) => what === note).length;
    report.figure(`${name}: ${note}`, `${times} times`);
    const least = Math.max(1, (seconds * 1_000) / intervalMs / 10);
    report.expect(times >= least, `${name}: ${note} only ${times} times in ${seconds} s`);
  }
}

interface Maintained {
  readonly name: string;
  readonly seconds: number;
  readonly evidence: Evidence;
}

// guarantees.md: etcd-leader-change
export const rollingRestart: Scenario = {
  number: 20,
  title:
    'Members are restarted and replaced one by one while 8 sessions hold locks: no session is lost, and no call fails',
  suite: 'long',
  needs: [],
  repetitions: { full: 5, tenth: 1 },
  async run(report, repetitions) {
    await using rig = await Rig.start({ tier: 'loopback', clients: 1 });
    const options = { endpoints: rig.endpoints, namespace, sessionTtlMs: 10_000 };
    const clients = await Promise.all(range(8).map(() => connect(options)));
    const holds = await Promise.all(clients.map((each, i) => each.mutex(`held-${i}`).acquire()));
    const errors: string[] = [];
    const stop = new AbortController();
    let acquired = 0;
    const working = clients.map(async (each) => {
      while (!stop.signal.aborted) {
        await each
          .mutex('busy')
          .run(() => acquired++)
          .catch((error: unknown) => errors.push(String(error)));
        await delay(50);
      }
    });
    for (let time = 0; time < repetitions; time++) {
      for (const member of range(rig.members)) {
        await rig.cluster.end(member);
        await rig.cluster.restart(member);
        await delay(1_000);
      }
      await replaceMember(rig.cluster, time % rig.members);
      await delay(1_000);
    }
    stop.abort();
    await Promise.all(working);
    report.figure('locks acquired during the restarts', acquired);
    report.figure('calls that failed', errors.length);
    report.expect(
      holds.every((hold) => hold.isHeld()),
      'a session was lost',
    );
    report.expect(rig.cluster.crashes.length === 0, `members failed: ${rig.cluster.crashes.join('; ')}`);
    report.expect(errors.length === 0, `calls failed: ${errors.slice(0, 3).join('; ')}`);
    await Promise.all(clients.map((each) => each.close()));
  },
};

/** The approximate duration of a leader election. */
const electionMs = 1_500;

/** Calls `work` periodically until the signal aborts. */
async function sample(signal: AbortSignal, intervalMs: number, work: () => Promise<void>): Promise<void> {
  for (;;) {
    await delay(intervalMs, undefined, { signal }).catch(() => {});
    if (signal.aborted) return;
    await work();
  }
}

// guarantees.md: etcd-leader-change
export const leaderless: Scenario = {
  number: 21,
  title:
    'The leader is killed every 5 seconds: live clients lose no holds, and the leases of dead clients still expire',
  suite: 'long',
  needs: [],
  /** The number of leader kills. */
  repetitions: { full: 60, tenth: 4 },
  async run(report, repetitions) {
    const { seed } = report;
    const ttlMs = 5_000;
    await using testbed = await Testbed.start({
      workload: 'register',
      tier: 'loopback',
      clients: 4,
      ttlMs,
      seed,
    });
    const firstTerm = await testbed.rig.term();
    const terms: { readonly at: number; readonly term: number }[] = [];
    const stop = new AbortController();
    const recordTerm = async (): Promise<void> => {
      terms.push({ at: monotonicMs(), term: await testbed.rig.term() });
    };
    const counting = sample(stop.signal, 200, recordTerm);
    const random = new Random(seed).split(2);
    const dying = sample(stop.signal, 12_000, async () => {
      const slot = await anyClient.select(testbed, random);
      await testbed.rig.client(slot)?.kill();
      await testbed.respawn(slot);
    });
    const options: RunOptions = {
      ...{ workload: 'register', tier: 'loopback', seed, seconds: 3_600, limit: repetitions },
      ...{ nemeses: ['the leader killed'], lengthMs: [500, 1_500], pauseMs: [2_500, 4_000] },
    };
    const schedule = await injectFaults(testbed, options);
    stop.abort();
    await Promise.all([counting, dying]);
    // The election after the last kill may be later than the last sample.
    await testbed.rig.cluster.healthy();
    await recordTerm();
    report.add([...(await testbed.settle()).violations, ...(await testbed.end())]);
    const evidence = await testbed.evidence();
    report.add(checkRun(testbed.workload, evidence));
    const losses = lossesIn(evidence.entries);
    report.expect(losses.length === 0, `lost: ${JSON.stringify(losses.slice(0, 3))}`);
    const termAt = (time: number): number => terms.findLast(({ at }) => at <= time)?.term ?? 0;
    const orphans = orphanedTicketsIn(evidence, 'lock/');
    const excesses = orphans.map(({ diedAt, ticket: { deletedAt } }) => {
      // Also allow for an election that is in progress when the lease expires.
      const elections = Math.max(0, termAt(deletedAt) - termAt(diedAt));
      return deletedAt - diedAt - (elections + 1) * ttlMs - elections * electionMs;
    });
    expectInjected(report, 'register', schedule);
    expectCoverage(report, 'register', evidence);
    const elections = Math.max(...terms.map(({ term }) => term)) - firstTerm;
    report.figure('elections', elections);
    report.expect(2 * elections >= schedule.length, 'the killed members were not leaders');
    if (repetitions >= 30) report.expect(orphans.length > 0, 'inconclusive: no client died with a ticket');
    report.spread('time from the death of a client to the expiry of its lease', agesOf(orphans));
    report.figure('later than (elections + 1) TTL and the elections, ms', Math.round(Math.max(...excesses)));
    report.expect(
      excesses.every((ms) => ms <= 2_000),
      'the lease of a dead client was prolonged for longer than elections explain',
    );
    testbed.conclude(evidence, report.violations, { schedule });
  },
};

// guarantees.md: one-holder
export const soak: Scenario = {
  number: 29,
  title:
    'A soak test under faults: neither memory nor the number of connections grows, and all clients shut down cleanly',
  suite: 'long',
  needs: [],
  /** The duration in minutes. */
  repetitions: { full: 40, tenth: 1 },
  async run(report, minutes) {
    const { seed } = report;
    const clientsPerProcess = 2;
    const options: Omit<RunOptions, 'seconds'> = {
      ...{ workload: 'mutex', tier: 'loopback', clients: 4, clientsPerProcess, ttlMs: 3_000, seed },
      nemeses: [...deathsOfMembers, 'a client stopped', 'history compacted', 'responses to a client lost'],
    };
    await using testbed = await Testbed.start(options);
    const first = await injectFaults(testbed, { ...options, seconds: minutes * 15 });
    report.add((await testbed.settle()).violations);
    const footprints = (): Promise<Footprint[]> =>
      Promise.all(testbed.children.map((each) => each.footprint()));
    const before = await footprints();
    const second = await injectFaults(testbed, { ...options, seed: seed + 1, seconds: minutes * 45 });
    const schedule = [...first, ...second];
    expectInjected(report, 'mutex', schedule);
    report.add((await testbed.settle()).violations);
    const growth = async (): Promise<{ readonly megabytes: number[]; readonly sockets: number[] }> => {
      const after = await footprints();
      const megabytes = after.map((each, i) => Math.round(each.megabytes - (before[i]?.megabytes ?? 0)));
      return { megabytes, sockets: after.map((each, i) => each.sockets - (before[i]?.maxSockets ?? 0)) };
    };
    // Memory still grows during the first minutes, while code is compiled and buffers reach their final size.
    const maxMegabytes = minutes >= 20 ? 20 : 40;
    const isStable = ({ megabytes, sockets }: Awaited<ReturnType<typeof growth>>): boolean =>
      Math.max(...megabytes) < maxMegabytes && Math.max(...sockets) <= 2 * clientsPerProcess;
    // Broken connections may not be closed yet.
    let grown = await growth();
    for (let times = 0; times < 10 && !isStable(grown); times++) grown = await growth();
    report.figure('memory growth, MB', grown.megabytes.join(', '));
    report.figure('additional sockets', grown.sockets.join(', '));
    report.expect(isStable(grown), 'memory grows, or connections are left open');
    report.add(await testbed.end());
    const evidence = await testbed.evidence();
    report.add(checkRun(testbed.workload, evidence));
    expectCoverage(report, 'mutex', evidence);
    testbed.conclude(evidence, report.violations, { schedule });
  },
};
