import { setTimeout as delay } from 'node:timers/promises';
import { operationsOf } from '../../history/record.js';
import { Random } from '../../../../src/testing/random.js';
import { storedJobs } from '../../workload/stored-jobs.js';
import { checkRun } from '../check-run.js';
import { producers, queueName } from '../loads/many-jobs.js';
import { anyMember } from '../nemesis/targets.js';
import { namespace, Testbed } from '../testbed.js';
import { deathsIn } from './orphaned-tickets.js';
import type { Scenario, ScenarioReport } from './scenario.js';
import { deaths, deathsOfMembers, lossesIn, runUnderFaults } from './under-faults.js';

const consumers = 6;
/** One consumer is killed per this many jobs. Every fifth time, a member is killed as well. */
const jobsPerDeath = 200;
/**
 * The maximum wait between kills. On a slow machine, all kills happen in about five minutes, and the last
 * jobs follow.
 */
const deathPauseMs = 2_300;
const lastJobsMs = 600_000;
/** The number of clients per process, which is also the number of jobs that it can run concurrently. */
const clientsPerProcess = 2;
/**
 * Before it serves, a member replays its log since the last snapshot and indexes all uncompacted history. That
 * can take a minute on a busy machine. The retention is short, because a restart resets the compaction timer.
 */
const shortHistoryFlags = [
  '--snapshot-count=5000',
  '--auto-compaction-mode=periodic',
  '--auto-compaction-retention=10s',
];

// guarantees.md: no-job-lost
// guarantees.md: worker-crash
export const queueUnderFaults: Scenario = {
  number: 22,
  title:
    "A queue's clients and etcd members are killed: no confirmed job is lost, and no job is completed twice",
  suite: 'long',
  needs: [],
  /** The number of jobs. */
  repetitions: { full: 20_000, tenth: 2_000 },
  async run(report, repetitions) {
    await killConsumers(report, repetitions);
    for (const workload of ['queue', 'priority-queue', 'retry-queue'])
      await runUnderFaults(report, {
        ...{
          workload,
          clients: 5,
          clientsPerProcess: 2,
          ttlMs: 3_000,
          seconds: Math.max(6, repetitions / 500),
        },
        ...{ nemeses: [...deaths, ...deathsOfMembers], lengthMs: [100, 1_500], pauseMs: [0, 500] },
      });
  },
};

async function killConsumers(report: ScenarioReport, repetitions: number): Promise<void> {
  const { seed } = report;
  const random = new Random(seed).split(2);
  await using testbed = await Testbed.start({
    ...{
      workload: 'many-jobs',
      tier: 'loopback',
      clients: producers + consumers,
      clientsPerProcess,
      ttlMs: 5_000,
      seed,
      flags: shortHistoryFlags,
    },
  });
  const bodies = `${namespace}/queue/${queueName}/job/`;
  let enqueued = 0;
  testbed.recorder.onChange(({ key, version }) => {
    if (version === 1 && key.startsWith(bodies)) enqueued++;
  });
  const startedAt = performance.now();
  let members = 0;
  for (let kills = 1; kills <= repetitions / jobsPerDeath; kills++) {
    const randomTimeoutMs = performance.now() + deathPauseMs;
    while (enqueued < kills * jobsPerDeath && performance.now() < randomTimeoutMs) await delay(20);
    const slot = producers + Math.floor(random.between(0, consumers));
    await testbed.rig.client(slot)?.kill();
    if (kills % 5 === 0) {
      const member = await anyMember.select(testbed, random);
      await testbed.rig.cluster.kill(member);
      await delay(random.between(100, 1_000));
      await testbed.rig.cluster.restart(member);
      members++;
    }
    await testbed.respawn(slot);
  }
  const randomTimeoutMs = performance.now() + lastJobsMs;
  while (enqueued < repetitions && performance.now() < randomTimeoutMs) await delay(20);
  report.expect(enqueued >= repetitions, `only ${enqueued} jobs were enqueued`);
  report.figure(
    'jobs enqueued',
    `${enqueued} of ${repetitions} in ${Math.round((performance.now() - startedAt) / 1_000)} s`,
  );
  report.add([...(await testbed.settle()).violations, ...(await testbed.end())]);
  const evidence = await testbed.evidence();
  report.add(checkRun(testbed.workload, evidence));
  const jobs = storedJobs(evidence.changes, namespace, queueName);
  const done = jobs.filter(({ claims }) => claims.filter(({ end }) => end === 'done').length === 1);
  const again = jobs.reduce((sum, { claims }) => sum + Math.max(0, claims.length - 1), 0);
  const dead = deathsIn(evidence.entries).length;
  const acks = operationsOf(evidence.entries).filter(
    ({ call, outcome }) => call === 'ack' && outcome === 'ok',
  );
  report.figure('consumers and members killed', `${dead}, ${members}`);
  report.figure('jobs', `${jobs.length} enqueued, ${done.length} completed, ${acks.length} acks confirmed`);
  report.figure('redeliveries', again);
  report.expect(done.length === jobs.length, `${jobs.length - done.length} jobs were not done exactly once`);
  const losses = lossesIn(evidence.entries).length;
  report.expect(
    again <= clientsPerProcess * dead + losses,
    `${again} redeliveries for ${dead} crashes and ${losses} losses`,
  );
  testbed.conclude(evidence, report.violations);
}
