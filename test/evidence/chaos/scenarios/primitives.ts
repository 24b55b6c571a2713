import { setTimeout as delay } from 'node:timers/promises';
import { connect } from '../../../../src/index.js';
import { type Lifetime, lifetimesOf, lifetimesDirectlyUnder } from '../../history/lifetimes.js';
import { type Operation, operationsOf } from '../../history/record.js';
import type { Evidence } from '../../workload/workload.js';
import { range } from '../nemesis/targets.js';
import { Rig } from '../rig/rig.js';
import { run } from '../run.js';
import { namespace } from '../testbed.js';
import { agesOf, orphanedTicketsIn } from './orphaned-tickets.js';
import type { Scenario, ScenarioReport } from './scenario.js';
import { deaths, deathsOfMembers, expectInjected, runUnderFaults } from './under-faults.js';
import { settled, guardMs } from './until.js';

/** A candidate that stays queued for this much longer was not about to withdraw. */
const settledMs = 500;

const pace = { lengthMs: [100, 2_500], pauseMs: [0, 800] } as const;

// guarantees.md: permit-limit
export const permits: Scenario = {
  number: 24,
  title:
    '20 clients share a semaphore of five and are killed and paused: the limit is never exceeded, and dead clients keep no permits',
  suite: 'standard',
  needs: [],
  /** The duration in seconds. */
  repetitions: { full: 60, tenth: 8 },
  async run(report, seconds) {
    const ttlMs = 2_000;
    const { evidence, elections } = await runUnderFaults(report, {
      ...{ workload: 'permits-of-five', clients: 5, clientsPerProcess: 4, ttlMs, seconds, ...pace },
      nemeses: [...deaths, ...deathsOfMembers],
    });
    const ages = agesOf(orphanedTicketsIn(evidence, 'semaphore/'));
    report.spread(`time until the permits of dead clients were free, TTL ${ttlMs} ms`, ages);
    report.figure('etcd elections', elections);
    if (seconds >= 30) report.expect(ages.length > 0, 'inconclusive: no client died with a permit');
    report.expect(ages.every(Number.isFinite), 'permits of a client that was killed were kept');
  },
};

// guarantees.md: exclusive-writer
// guarantees.md: downgrade-upgrade
export const readersAndWriters: Scenario = {
  number: 25,
  title: 'Readers and a writer never overlap, and continuous readers do not starve a writer',
  suite: 'standard',
  needs: [],
  repetitions: { full: 20, tenth: 4 },
  async run(report, repetitions) {
    await runUnderFaults(report, {
      ...{ workload: 'rw-lock', clients: 5, ttlMs: 2_000, seconds: Math.max(5, 2 * repetitions), ...pace },
      nemeses: [...deaths, ...deathsOfMembers],
    });
    await serveWriters(report, repetitions);
  },
};

async function serveWriters(report: ScenarioReport, repetitions: number): Promise<void> {
  await using rig = await Rig.start({ tier: 'loopback', members: 1, clients: 1 });
  await using readers = await connect({ endpoints: rig.endpoints, namespace });
  await using writer = await connect({ endpoints: rig.endpoints, namespace });
  const stop = new AbortController();
  const reading = range(6).map(async () => {
    while (!stop.signal.aborted) await readers.rwLock('rw').read.run(() => delay(20));
  });
  const times: number[] = [];
  for (let time = 0; time < repetitions; time++) {
    const requestedAt = performance.now();
    const { value, at, error } = await settled(writer.rwLock('rw').write.acquire({ timeoutMs: guardMs }));
    report.expect(value !== undefined, `a writer was not served among readers: ${String(error)}`);
    times.push(at - requestedAt);
    await value?.release();
  }
  stop.abort();
  await Promise.all(reading);
  report.spread('a writer among readers waited', times);
}

// guarantees.md: one-leader
// guarantees.md: observers-complete
export const elections: Scenario = {
  number: 26,
  title:
    'Five candidates whose leaders are killed: there is one leader at a time, terms increase, and all observers agree',
  suite: 'standard',
  needs: [],
  /** The duration in seconds. */
  repetitions: { full: 60, tenth: 8 },
  async run(report, seconds) {
    const { evidence } = await runUnderFaults(report, {
      ...{ workload: 'election', clients: 5, ttlMs: 2_000, seconds, ...pace },
      nemeses: [
        'the holder killed',
        'the holder killed', // listed twice, because other candidates are not always waiting
        'the holder stopped',
        'a client killed at hold.granted',
        'the leader killed',
        'a member stopped',
      ],
    });
    const handovers = [reportResignations(report, evidence), reportSuccessions(report, evidence)];
    if (seconds >= 30)
      report.expect(
        !handovers.includes(0),
        'no leader resigned, or none was killed, while candidates were waiting',
      );
    await observeAcrossCompaction(report);
  },
};

/** A partitioned observer finds its revision compacted, and must catch up with the current leader. */
async function observeAcrossCompaction(report: ScenarioReport): Promise<void> {
  const { violations, schedule } = await run({
    ...{ workload: 'election', tier: 'loopback', members: 1, clients: 2, ttlMs: 2_000, seed: report.seed },
    ...{ nemeses: ['the holder cut off while history is compacted'], eachFirst: true, seconds: 0 },
    ...{ lengthMs: [0, 200], pauseMs: [0, 200] },
  });
  report.add(violations);
  expectInjected(report, 'election with a compaction', schedule);
}

const campaignsIn = (evidence: Evidence): Operation[] =>
  operationsOf(evidence.entries).filter(({ call, outcome }) => call === 'campaign' && outcome === 'ok');

const ticketsIn = ({ changes }: Evidence): Lifetime[] =>
  lifetimesDirectlyUnder(lifetimesOf(changes), `${namespace}/election/e/`);

/**
 * Reports the failover times after resignations for which a successor was waiting.
 *
 * @returns the number of such failovers
 */
function reportResignations(report: ScenarioReport, evidence: Evidence): number {
  const tickets = ticketsIn(evidence);
  const campaigns = campaignsIn(evidence);
  const delays = operationsOf(evidence.entries).flatMap(({ call, outcome, input, invokedAt }) => {
    if (call !== 'resign' || outcome !== 'ok') return [];
    const token = input['token'] as number;
    const gone = tickets.find(({ createRevision }) => createRevision === token);
    const next = tickets.find(
      ({ createRevision, deleteRevision }) =>
        createRevision > token &&
        createRevision < (gone?.deleteRevision ?? 0) &&
        deleteRevision > (gone?.deleteRevision ?? 0),
    );
    const campaign = campaigns.find(({ output }) => output['token'] === next?.createRevision);
    return campaign ? [campaign.returnedAt - invokedAt] : [];
  });
  report.spread('failover after a resignation', delays);
  return delays.length;
}

/**
 * Reports the failover times after leaders were killed while a successor was waiting, both in total and from
 * the expiry of the lease.
 *
 * @returns the number of such failovers
 */
function reportSuccessions(report: ScenarioReport, evidence: Evidence): number {
  const tickets = ticketsIn(evidence);
  const campaigns = campaignsIn(evidence);
  const [delays, reactions]: [number[], number[]] = [[], []];
  for (const { process, diedAt, ticket } of orphanedTicketsIn(evidence, 'election/e/')) {
    const hasLed = campaigns.some(({ output }) => output['token'] === ticket.createRevision);
    const others = tickets.filter(
      (each) => each.createdAt < ticket.deletedAt && each.deletedAt > ticket.deletedAt + settledMs,
    );
    if (!hasLed || others.length === 0) continue;
    const next = campaigns.find(({ returnedAt }) => returnedAt > diedAt);
    report.expect(next !== undefined, `the leader ${process} was killed, and no successor was elected`);
    if (!next) continue;
    delays.push(next.returnedAt - diedAt);
    reactions.push(Math.max(0, next.returnedAt - ticket.deletedAt));
  }
  report.spread('failover after the leader was killed', delays);
  report.spread('failover after its lease expired', reactions);
  return delays.length;
}
