import { setTimeout as delay } from 'node:timers/promises';
import { livesOf } from '../../history/lives.js';
import { notesOf, type Operation, operationsOf } from '../../history/record.js';
import type { Evidence } from '../../workload/workload.js';
import { Random } from '../../../../src/testing/random.js';
import { judge } from '../judge.js';
import { monotonicMs } from '../client/paper.js';
import { nemesisNamed } from '../nemesis/nemeses.js';
import { Stage } from '../stage.js';
import type { Scenario } from './scenario.js';
import { expectJudged } from './under-faults.js';
import { until } from './until.js';

const ttlMs = 3_000;
/** The minimum duration of a partition. An election may extend it. */
const partitionMs = 8_000;
/** The maximum number of extra partitions if none has isolated an active holder. */
const moreTries = 3;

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
  tier: 'P',
  needs: ['netns'],
  repetitions: { full: 10, tenth: 1 },
  async run(stand, repetitions) {
    const { seed } = stand;
    await using stage = await Stage.start({ workload: 'register', tier: 'netns', clients: 2, ttlMs, seed });
    const nemesis = nemesisNamed('a member alone with the holder');
    const partitions: Partition[] = [];
    const isShown = async (): Promise<boolean> => {
      const evidence = await stage.evidence();
      return partitions.some((each) => heldWhenCutOff(evidence, each) !== undefined);
    };
    for (let time = 0; time < repetitions + moreTries; time++) {
      if (time >= repetitions && (await isShown())) break;
      const place = await until('somebody holds', () => stage.holder());
      const player = stage.player(place);
      // Wait for a write. Otherwise the holder would release the lock before the partition takes effect.
      player.aim({ probe: 'use.write', nth: 1, act: 'tell' });
      const passed = player.passed('use.write');
      await until('the holder writes', () => player.passed('use.write') > passed);
      const from = monotonicMs();
      const undo = await nemesis.begin({ rig: stage.rig, holder: () => place }, new Random(seed).split(time));
      await delay(partitionMs);
      const other = stage.player(1 - place);
      const before = other.passed('use.write');
      other.aim({ probe: 'use.write', nth: 1, act: 'tell' });
      await until('the larger side writes', () => other.passed('use.write') > before);
      await undo();
      partitions.push({ from, to: monotonicMs(), holder: player.name });
      const rounds = stage.players.map((each) => each.rounds);
      await until('all go on', () => stage.players.every((each, i) => each.rounds > (rounds[i] ?? 0)));
    }
    const { violations } = await stage.settle();
    stand.add([...violations, ...(await stage.end())]);
    const evidence = await stage.evidence();
    stand.add(judge(stage.workload, evidence));
    expectJudged(stand, 'register', evidence);
    const losses = notesOf(evidence.entries).filter(({ what }) => what === 'lost');
    const takeovers: number[] = [];
    let looked = 0;
    for (const partition of partitions) {
      const { from, to, holder } = partition;
      const next = grantsIn(evidence).find(
        ({ client, returnedAt }) => client !== holder && returnedAt > from && returnedAt < to,
      );
      stand.expect(next !== undefined, `nobody took over within the partition`);
      if (next) takeovers.push(next.returnedAt - from);
      const key = heldWhenCutOff(evidence, partition);
      if (!next || key === undefined) continue;
      looked++;
      const lost = losses.find(({ client, facts }) => client === holder && facts['key'] === key);
      // A holder cannot notice its loss while the machine stalls.
      stand.expect(
        lost !== undefined && lost.at < next.returnedAt + stage.recorder.stallMs,
        `${holder} was not told before ${next.client} was granted it`,
      );
    }
    stand.figure('holders that were cut off while they held', `${looked} of ${partitions.length}`);
    stand.expect(looked > 0, 'no holder was cut off: nothing was shown');
    stand.spread('lock taken over after the partition began', takeovers);
    stage.conclude(evidence, stand.violations);
  },
};

const grantsIn = ({ entries }: Evidence): Operation[] =>
  operationsOf(entries).filter(({ call, outcome }) => call === 'acquire' && outcome === 'ok');

/**
 * Returns the holder's ticket key, or undefined if it released the lock just before the partition or as it
 * started.
 */
function heldWhenCutOff(evidence: Evidence, { from, holder }: Partition): string | undefined {
  const own = grantsIn(evidence).findLast(({ client, returnedAt }) => client === holder && returnedAt < from);
  const ticket = livesOf(evidence.changes).find(({ key }) => key === own?.output['key']);
  const isGivenBack = operationsOf(evidence.entries).some(
    ({ call, outcome, input }) => call === 'release' && outcome === 'ok' && input['key'] === ticket?.key,
  );
  return ticket && ticket.deletedAt > from + ttlMs / 2 && !isGivenBack ? ticket.key : undefined;
}
