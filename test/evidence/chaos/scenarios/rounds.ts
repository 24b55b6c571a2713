import { lifetimesOf, lifetimesDirectlyUnder } from '../../history/lifetimes.js';
import { type Operation, operationsOf } from '../../history/record.js';
import { Random } from '../../../../src/testing/random.js';
import { anyClient } from '../nemesis/targets.js';
import { checkRun } from '../check-run.js';
import { namespace, Testbed } from '../testbed.js';
import { deathsIn } from './orphaned-tickets.js';
import type { Scenario, ScenarioReport } from './scenario.js';
import { deathsOfMembers, runUnderFaults } from './under-faults.js';
import { until } from './until.js';

const parties = 8;
/** One party is killed after this many rounds. */
const roundsPerDeath = 5;

// guarantees.md: barrier-agreement
export const rounds: Scenario = {
  number: 27,
  title: `A double barrier of ${parties} parties, one of which is killed every ${roundsPerDeath} rounds: no party passes early, and the next round is clean`,
  suite: 'standard',
  needs: [],
  /** The number of rounds. */
  repetitions: { full: 100, tenth: 5 },
  async run(report, repetitions) {
    await killAmongEight(report, repetitions);
    const { evidence } = await runUnderFaults(report, {
      ...{ workload: 'double-barrier', clients: 5, ttlMs: 2_000, seconds: Math.max(5, repetitions / 2) },
      ...{ lengthMs: [100, 2_500], pauseMs: [0, 800] },
      nemeses: [
        'a client killed',
        'a client killed at barrier.waiting',
        'a client killed at ticket.taken',
        ...deathsOfMembers,
      ],
    });
    const passed = entersIn(operationsOf(evidence.entries)).filter(({ outcome }) => outcome === 'ok');
    const count = new Set(passed.map(({ output }) => output['generation'])).size;
    report.figure('rounds of three that were entered', count);
    report.expect(count > 0, 'no round was entered');
  },
};

async function killAmongEight(report: ScenarioReport, repetitions: number): Promise<void> {
  const { seed } = report;
  const random = new Random(seed).split(2);
  await using testbed = await Testbed.start({
    ...{ workload: 'barrier-of-eight', tier: 'loopback', clients: parties, ttlMs: 3_000, seed },
  });
  const tripped = (): number => {
    const prefix = `${namespace}/double-barrier/d/out/`;
    const outcomes = lifetimesDirectlyUnder(lifetimesOf(testbed.recorder.changes), prefix);
    return outcomes.filter(({ versions }) => versions[0]?.value.includes('"kind":"tripped"')).length;
  };
  for (let deaths = 0; deaths < repetitions / roundsPerDeath; deaths++) {
    const before = tripped();
    await until(`${roundsPerDeath} more rounds`, () => tripped() >= before + roundsPerDeath);
    const slot = await anyClient.select(testbed, random);
    await testbed.rig.client(slot)?.kill();
    await testbed.respawn(slot);
    const atDeath = tripped();
    // The first round may have filled before the kill. All parties of the second round must be alive.
    await until('two more rounds after a death', () => tripped() >= atDeath + 2);
  }
  report.add([...(await testbed.settle()).violations, ...(await testbed.end())]);
  const evidence = await testbed.evidence();
  report.add(checkRun(testbed.workload, evidence));
  const dead = new Set(deathsIn(evidence.entries).map(({ process }) => process));
  const survivors = operationsOf(evidence.entries).filter(({ client }) => !dead.has(client));
  const ends = new Map<string, number>();
  for (const { call, outcome, error } of survivors) {
    const end = `${call}: ${outcome === 'ok' ? outcome : String(error)}`;
    ends.set(end, (ends.get(end) ?? 0) + 1);
  }
  report.figure('rounds of eight, killed', `${tripped()}, ${dead.size}`);
  report.figure('survivors', [...ends].map(([end, times]) => `${times} ${end}`).join(', '));
  testbed.conclude(evidence, report.violations);
}

const entersIn = (operations: readonly Operation[]): Operation[] =>
  operations.filter(({ call }) => call === 'enter');
