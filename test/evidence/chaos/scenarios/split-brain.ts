import { setTimeout as delay } from 'node:timers/promises';
import { lifetimesOf } from '../../history/lifetimes.js';
import { notesOf, type Operation, operationsOf } from '../../history/record.js';
import type { Evidence } from '../../workload/workload.js';
import { Random } from '../../../../src/testing/random.js';
import { checkRun } from '../check-run.js';
import { monotonicMs } from '../client/history-file.js';
import { nemesisNamed } from '../nemesis/nemeses.js';
import { Testbed } from '../testbed.js';
import type { Scenario } from './scenario.js';
import { expectCoverage } from './under-faults.js';
import { until } from './until.js';

const ttlMs = 3_000;
/** The minimum duration of a partition. An election may extend it. */
const partitionMs = 8_000;
/** Up to 3 s for an election, then the TTL plus 1 s for the lease, and 5 s to leave an isolated member. */
const takeoverLimitMs = 3_000 + ttlMs + 1_000 + 5_000;
/** The maximum number of extra partitions if none has isolated an active holder. */
const extraAttempts = 3;

interface Partition {
  readonly from: number;
  readonly to: number;
  /** The holder just before the partition started. */
  readonly holder: string;
}

// guarantees.md: network-partition
export const splitBrain: Scenario = {
  number: 15,
  title:
    'The holder and one member are on the minority side of a partition: the majority side acquires the lock in time, and the holder is notified first',
  suite: 'standard',
  needs: ['netns'],
  repetitions: { full: 10, tenth: 1 },
  async run(report, repetitions) {
    const { seed } = report;
    await using testbed = await Testbed.start({
      workload: 'register',
      tier: 'netns',
      clients: 2,
      ttlMs,
      seed,
    });
    const nemesis = nemesisNamed('a member alone with the holder');
    const partitions: Partition[] = [];
    const isShown = async (): Promise<boolean> => {
      const evidence = await testbed.evidence();
      return partitions.some((each) => heldWhenCutOff(evidence, each) !== undefined);
    };
    for (let time = 0; time < repetitions + extraAttempts; time++) {
      if (time >= repetitions && (await isShown())) break;
      const slot = await until('a client holds the lock', () => testbed.holder());
      const child = testbed.child(slot);
      // Wait for a write. Otherwise the holder would release the lock before the partition takes effect.
      child.arm({ probe: 'use.write', nth: 1, act: 'report' });
      const passed = child.passed('use.write');
      await until('the holder writes', () => child.passed('use.write') > passed);
      const from = monotonicMs();
      const undo = await nemesis.inject(
        { rig: testbed.rig, holder: () => slot },
        new Random(seed).split(time),
      );
      await delay(partitionMs);
      const other = testbed.child(1 - slot);
      const before = other.passed('use.write');
      other.arm({ probe: 'use.write', nth: 1, act: 'report' });
      await until('the majority side writes', () => other.passed('use.write') > before);
      await undo();
      partitions.push({ from, to: monotonicMs(), holder: child.name });
      // Until the isolated member has reconnected to its peers, the next partition would leave no quorum.
      await testbed.rig.cluster.healthy();
      const rounds = testbed.children.map((each) => each.rounds);
      await until('all clients make progress', () =>
        testbed.children.every((each, i) => each.rounds > (rounds[i] ?? 0)),
      );
    }
    const { violations } = await testbed.settle();
    report.add([...violations, ...(await testbed.end())]);
    const evidence = await testbed.evidence();
    report.add(checkRun(testbed.workload, evidence));
    expectCoverage(report, 'register', evidence);
    const losses = notesOf(evidence.entries).filter(({ what }) => what === 'lost');
    const takeovers: number[] = [];
    let checked = 0;
    for (const partition of partitions) {
      const { from, to, holder } = partition;
      const next = grantsIn(evidence).find(
        ({ client, returnedAt }) => client !== holder && returnedAt > from && returnedAt < to,
      );
      report.expect(next !== undefined, `no client took over during the partition`);
      if (next) takeovers.push(next.returnedAt - from);
      const token = heldWhenCutOff(evidence, partition);
      if (!next || token === undefined) continue;
      checked++;
      const lost = losses.find(({ client, facts }) => client === holder && facts['token'] === token);
      // A holder cannot notice its loss while the machine stalls.
      report.expect(
        lost !== undefined && lost.at < next.returnedAt + testbed.recorder.stallMs,
        `${holder} was not notified before ${next.client} was granted the lock`,
      );
    }
    report.figure('holders that were cut off while they held', `${checked} of ${partitions.length}`);
    report.expect(checked > 0, 'inconclusive: no holder was cut off');
    report.spread('time from the partition to the takeover', takeovers);
    const longestMs = Math.round(Math.max(...takeovers));
    report.expect(longestMs < takeoverLimitMs + testbed.recorder.stallMs, `a takeover took ${longestMs} ms`);
    testbed.conclude(evidence, report.violations);
  },
};

const grantsIn = ({ entries }: Evidence): Operation[] =>
  operationsOf(entries).filter(({ call, outcome }) => call === 'acquire' && outcome === 'ok');

/**
 * Returns the holder's fencing token, or undefined if it released the lock just before the partition or as it
 * started. A key would be ambiguous, because a session reuses the names of its tickets.
 */
function heldWhenCutOff(evidence: Evidence, { from, holder }: Partition): number | undefined {
  const own = grantsIn(evidence).findLast(({ client, returnedAt }) => client === holder && returnedAt < from);
  const ticket = lifetimesOf(evidence.changes).find(
    ({ key, createRevision }) => key === own?.output['key'] && createRevision === own.output['token'],
  );
  const isReleased = operationsOf(evidence.entries).some(
    ({ call, outcome, input }) =>
      call === 'release' && outcome === 'ok' && input['token'] === ticket?.createRevision,
  );
  return ticket && ticket.deletedAt > from + ttlMs / 2 && !isReleased ? ticket.createRevision : undefined;
}
