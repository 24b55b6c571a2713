import type { Violation } from '../history/record.js';
import { guardedRegister, lockKey } from './loads/etcd3-lock.js';
import { checkRun } from './check-run.js';
import { stopHolders } from './scenarios/stopped-holders.js';
import type { Scenario } from './scenarios/scenario.js';
import { until } from './scenarios/until.js';
import { phantomLeader } from './phantom-leader.js';
import { Testbed } from './testbed.js';
import { earlyGrant } from './early-grant.js';

/** A positive control: a known bug that the checkers must detect. */
interface Control {
  readonly name: string;
  /**
   * The invariants that it must violate. Other findings, such as a hung client or a gap in the history, do
   * not count.
   */
  readonly rules: readonly string[];
  readonly run: (seed: number) => Promise<readonly Violation[]>;
}

const controls: readonly Control[] = [
  {
    name: 'a register without a fence, its holder stopped past its TTL',
    rules: ['I3'],
    run: async (seed) =>
      (await stopHolders({ workload: 'unfenced-register', points: ['use.write'], repetitions: 1, seed }))
        .violations,
  },
  {
    name: 'a grant that is early by less than the recorder may lag',
    rules: ['I1', 'I4'],
    run: earlyGrant,
  },
  {
    name: 'the server’s own Campaign, a lease that ends while it waits',
    rules: ['I4'],
    run: phantomLeader,
  },
  { name: 'the lock of npm etcd3, its holder stopped past its TTL', rules: ['I3'], run: stopEtcd3 },
];

async function stopEtcd3(seed: number): Promise<readonly Violation[]> {
  const workload = 'etcd3-lock';
  await using testbed = await Testbed.start({
    workload,
    tier: 'loopback',
    members: 1,
    clients: 2,
    ttlMs: 2_000,
    seed,
  });
  const { recorder } = testbed;
  const liveKey = (key: string): { readonly createRevision: number; readonly value: string } | undefined =>
    recorder.liveKeys.find((each) => each.key === key);
  const child = testbed.child(0);
  child.arm({ probe: 'use.write', nth: 1, act: 'stop' });
  await until('the holder stops', () => child.isStopped());
  await recorder.catchUp();
  const token = liveKey(lockKey)?.createRevision ?? Infinity;
  const tokenOf = (value: string): number => (JSON.parse(value) as { token: number }).token;
  await until(
    'the next holder writes',
    () => tokenOf(liveKey(guardedRegister)?.value ?? '{"token":0}') > token,
  );
  const { rounds } = child;
  child.resume();
  await until('the holder resumes', () => child.rounds > rounds);
  await testbed.end();
  const evidence = await testbed.evidence();
  testbed.conclude(evidence, []); // violations are expected, so do not keep the archive
  return checkRun(testbed.workload, evidence).filter(({ rule }) => rule !== 'error');
}

// guarantees.md: guarded-writes
export const positiveControls: Scenario = {
  number: 32,
  title:
    'The checkers detect known bugs: no fencing, an early grant, the server-side election of etcd, the lock of npm etcd3',
  suite: 'standard',
  needs: [],
  repetitions: { full: 1, tenth: 1 },
  async run(report) {
    const found = await Promise.all(controls.map(({ run }) => run(report.seed)));
    for (const [i, { name, rules }] of controls.entries()) {
      const violations = (found[i] ?? []).filter(({ rule }) => rules.includes(rule));
      report.figure(name, `${violations.length} violations; ${violations[0]?.what ?? ''}`);
      for (const rule of rules)
        report.expect(
          violations.some((each) => each.rule === rule),
          `${name}: ${rule} did not detect the bug`,
        );
    }
  },
};
