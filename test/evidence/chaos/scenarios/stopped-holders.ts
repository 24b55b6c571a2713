import { existsAt, lifetimesOf } from '../../history/lifetimes.js';
import { type Note, notesOf, operationsOf, type Violation } from '../../history/record.js';
import type { Evidence } from '../../workload/workload.js';
import { checkRun } from '../check-run.js';
import { clientsPerLock, lockOf, registerOf } from '../loads/register.js';
import type { ClientProcess } from '../client-process.js';
import { namespace, Testbed } from '../testbed.js';
import type { Scenario, ScenarioReport } from './scenario.js';
import { expectCoverage } from './under-faults.js';
import { until } from './until.js';

const ttlMs = 2_000;
/** The probe points at which holders are paused. Each uses its own lock. */
const points = ['hold.granted', 'use.begin', 'use.write', 'use.sent', 'hold.release', 'keep-alive.send'];

/** The results of pausing holders beyond their TTL while the next waiter took over. */
export interface Stops {
  readonly evidence: Evidence;
  /** The number of writes that etcd accepted from clients whose ticket was gone. */
  readonly accepted: number;
  readonly rejected: number;
  /** The number of writes that got no response despite retries. */
  readonly gaveUp: number;
  readonly violations: readonly Violation[];
}

/** Scenarios 9 and 10 evaluate the same run. */
const runs = new Map<string, Promise<Stops>>();

function stopsOf({ seed }: ScenarioReport, repetitions: number): Promise<Stops> {
  const name = `${seed}/${repetitions}`;
  const known = runs.get(name) ?? stopHolders({ workload: 'register', points, repetitions, seed });
  runs.set(name, known);
  return known;
}

export interface StopOptions {
  readonly workload: 'register' | 'unfenced-register';
  readonly points: readonly string[];
  readonly repetitions: number;
  readonly seed: number;
}

export async function stopHolders({ workload, points, repetitions, seed }: StopOptions): Promise<Stops> {
  const clients = points.length * clientsPerLock;
  await using testbed = await Testbed.start({ workload, tier: 'loopback', clients, ttlMs, seed });
  await Promise.all(
    points.map(async (probe, lock) => {
      for (let time = 0; time < repetitions; time++)
        await stopHolder(testbed, testbed.child(lock * clientsPerLock + (time % 2)), probe);
    }),
  );
  const ended = await testbed.end();
  const evidence = await testbed.evidence();
  const violations = [...ended, ...checkRun(testbed.workload, evidence)];
  testbed.conclude(evidence, workload === 'register' ? violations : []); // a control is expected to have violations
  const notes = notesOf(evidence.entries);
  const count = (end: string): number => notes.filter(({ what }) => what === end).length;
  return {
    evidence,
    accepted: staleWritesIn(evidence),
    rejected: count('rejected'),
    gaveUp: count('gave up'),
    violations,
  };
}

/** Counts the writes made under a ticket that had already been deleted. */
function staleWritesIn({ changes }: Evidence): number {
  const lifetimes = new Map(lifetimesOf(changes).map((lifetime) => [lifetime.createRevision, lifetime]));
  return changes.filter(({ key, type, value, revision }) => {
    if (!key.startsWith('app/') || type === 'delete') return false;
    const ticket = lifetimes.get(tokenIn(value));
    return !ticket || !existsAt(ticket, revision - 1);
  }).length;
}

/** Pauses a holder at the probe point until another client has written under the lock, then resumes it. */
async function stopHolder(testbed: Testbed, child: ClientProcess, probe: string): Promise<void> {
  const lock = lockOf(child.slot);
  for (;;) {
    child.arm({ probe, nth: 1, act: 'stop' });
    await until(`${child.name} stops at ${probe}`, () => child.isStopped());
    await testbed.recorder.catchUp();
    const token = tokenOf(testbed, child, lock);
    if (token !== undefined)
      await until(`another client writes under ${lock}`, () => lastToken(testbed, lock) > token);
    await resume(child);
    if (token !== undefined) return;
  }
}

/** Resumes a client, and waits until it completes a round. */
async function resume(child: ClientProcess): Promise<void> {
  const { rounds } = child;
  child.resume();
  await until(`${child.name} resumes`, () => child.rounds > rounds);
}

/** Returns the client's fencing token, if it holds the lock. */
function tokenOf({ recorder }: Testbed, { name }: ClientProcess, lock: string): number | undefined {
  const ticketPrefix = `${namespace}/lock/${lock}/`;
  const tickets = recorder.liveKeys.filter(({ key }) => key.startsWith(ticketPrefix));
  const [oldest] = tickets.sort((a, b) => a.createRevision - b.createRevision);
  return oldest?.value.includes(`"name":"${name}"`) === true ? oldest.createRevision : undefined;
}

function lastToken({ recorder }: Testbed, lock: string): number {
  return tokenIn(recorder.liveKeys.find(({ key }) => key === registerOf(lock))?.value ?? '{"token":0}');
}

const tokenIn = (value: string): number => (JSON.parse(value) as { token: number }).token;

// guarantees.md: guarded-writes
// guarantees.md: process-pause
export const staleWrites: Scenario = {
  number: 9,
  title: `A holder is paused beyond its TTL at each of ${points.length} probe points: etcd rejects its writes`,
  suite: 'standard',
  needs: [],
  repetitions: { full: 15, tenth: 1 },
  async run(report, repetitions) {
    const { evidence, accepted, rejected, gaveUp, violations } = await stopsOf(report, repetitions);
    report.figure('holders stopped', repetitions * points.length);
    report.figure('stale writes', `${accepted} accepted, ${rejected} rejected, ${gaveUp} without a response`);
    expectCoverage(report, 'register', evidence);
    report.expect(accepted === 0, `${accepted} stale writes were accepted`);
    // A client has nothing to write if it already sent its write, is about to release, or was never notified
    // of the grant.
    report.expect(rejected >= 2 * repetitions, 'the paused holders did not try to write');
    report.add(violations);
  },
};

// guarantees.md: process-pause
export const firstChecks: Scenario = {
  number: 10,
  title:
    'After SIGCONT, a hold is invalid on the first check, before any event is handled, and its loss is signaled immediately',
  suite: 'standard',
  needs: [],
  repetitions: { full: 15, tenth: 1 },
  async run(report, repetitions) {
    const { entries } = (await stopsOf(report, repetitions)).evidence;
    const notes = notesOf(entries);
    const checks = notes.filter(({ what }) => what === 'first check');
    const stillHeld = checks.filter(({ facts }) => facts['isHeld'] === true);
    report.figure('first checks', `${checks.length}, of which ${stillHeld.length} reported a valid hold`);
    report.expect(checks.length >= 4 * repetitions, `only ${checks.length} holds were checked`);
    report.expect(stillHeld.length === 0, `still held at the first check: ${JSON.stringify(stillHeld)}`);
    const late = checks.filter(({ facts }) => facts['wasAborted'] === true);
    report.expect(late.length === 0, `an event was handled before the first check: ${JSON.stringify(late)}`);
    // A hold that is being released does not count as lost.
    const releases = operationsOf(entries).filter(({ call }) => call === 'release');
    const wasLost = ({ facts, at }: Note): boolean =>
      !releases.some(({ input, invokedAt }) => input['token'] === facts['token'] && invokedAt < at);
    const losses = checks.filter(wasLost).map((check) => ({ check, lostAt: lostAt(notes, check) }));
    report.spread(
      'lost signal after SIGCONT',
      losses.map(({ check, lostAt }) => lostAt - resumedAt(notes, check)),
    );
    report.expect(
      losses.every(({ check, lostAt }) => lostAt <= check.at),
      'a signal was not aborted when the first isHeld() returned',
    );
  },
};

/** Returns the time at which the hold's loss was reported, or Infinity if it never was. */
function lostAt(notes: readonly Note[], check: Note): number {
  const isLoss = ({ what, facts }: Note): boolean =>
    what === 'lost' && facts['token'] === check.facts['token'];
  return notes.find(isLoss)?.at ?? Infinity;
}

function resumedAt(notes: readonly Note[], check: Note): number {
  const isBefore = ({ what, client, at }: Note): boolean =>
    what === 'resumed' && client === check.client && at <= check.at;
  return notes.findLast(isBefore)?.at ?? 0;
}
