import { isStanding, livesOf } from '../../history/lives.js';
import { type Note, notesOf, operationsOf, type Violation } from '../../history/record.js';
import type { Evidence } from '../../workload/workload.js';
import { judge } from '../judge.js';
import { clientsPerLock, lockOf, registerOf } from '../loads/register.js';
import type { Player } from '../player.js';
import { namespace, Stage } from '../stage.js';
import type { Scenario, Stand } from './scenario.js';
import { expectJudged } from './under-faults.js';
import { until } from './until.js';

const ttlMs = 2_000;
/** The probe points at which holders are paused. Each uses its own lock. */
const points = ['hold.granted', 'use.begin', 'use.write', 'use.sent', 'hold.release', 'keep-alive.send'];

/** The results of pausing holders beyond their TTL while the next waiter took over. */
export interface Stops {
  readonly evidence: Evidence;
  /** The number of writes that etcd accepted from clients whose ticket was gone. */
  readonly accepted: number;
  readonly refused: number;
  /** The number of writes that got no response despite retries. */
  readonly gaveUp: number;
  readonly violations: readonly Violation[];
}

/** Scenarios 9 and 10 evaluate the same run. */
const runs = new Map<string, Promise<Stops>>();

function stopsOf({ seed }: Stand, repetitions: number): Promise<Stops> {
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
  await using stage = await Stage.start({ workload, tier: 'loopback', clients, ttlMs, seed });
  await Promise.all(
    points.map(async (probe, lock) => {
      for (let time = 0; time < repetitions; time++)
        await stopHolder(stage, stage.player(lock * clientsPerLock + (time % 2)), probe);
    }),
  );
  const ended = await stage.end();
  const evidence = await stage.evidence();
  const violations = [...ended, ...judge(stage.workload, evidence)];
  stage.conclude(evidence, workload === 'register' ? violations : []); // a control is expected to have violations
  const notes = notesOf(evidence.entries);
  const count = (end: string): number => notes.filter(({ what }) => what === end).length;
  return {
    evidence,
    accepted: staleWritesIn(evidence),
    refused: count('refused'),
    gaveUp: count('gave up'),
    violations,
  };
}

/** Counts the writes made under a ticket that had already been deleted. */
function staleWritesIn({ changes }: Evidence): number {
  const lives = new Map(livesOf(changes).map((life) => [life.createRevision, life]));
  return changes.filter(({ key, type, value, revision }) => {
    if (!key.startsWith('app/') || type === 'delete') return false;
    const ticket = lives.get(tokenIn(value));
    return !ticket || !isStanding(ticket, revision - 1);
  }).length;
}

/** Pauses a holder at the probe point until another client has written under the lock, then resumes it. */
async function stopHolder(stage: Stage, player: Player, probe: string): Promise<void> {
  const lock = lockOf(player.place);
  for (;;) {
    player.aim({ probe, nth: 1, act: 'stop' });
    await until(`${player.name} stops at ${probe}`, () => player.isStopped());
    await stage.recorder.catchUp();
    const token = tokenOf(stage, player, lock);
    if (token !== undefined)
      await until(`another one writes under ${lock}`, () => lastToken(stage, lock) > token);
    await resume(player);
    if (token !== undefined) return;
  }
}

/** Resumes a client, and waits until it completes a round. */
async function resume(player: Player): Promise<void> {
  const { rounds } = player;
  player.resume();
  await until(`${player.name} goes on`, () => player.rounds > rounds);
}

/** Returns the client's fencing token, if it holds the lock. */
function tokenOf({ recorder }: Stage, { name }: Player, lock: string): number | undefined {
  const line = `${namespace}/lock/${lock}/`;
  const tickets = recorder.standing.filter(({ key }) => key.startsWith(line));
  const [oldest] = tickets.sort((a, b) => a.createRevision - b.createRevision);
  return oldest?.value.includes(`"name":"${name}"`) === true ? oldest.createRevision : undefined;
}

function lastToken({ recorder }: Stage, lock: string): number {
  return tokenIn(recorder.standing.find(({ key }) => key === registerOf(lock))?.value ?? '{"token":0}');
}

const tokenIn = (value: string): number => (JSON.parse(value) as { token: number }).token;

// guarantees.md: guarded-writes
// guarantees.md: process-pause
export const staleWrites: Scenario = {
  number: 9,
  title: `A holder is paused beyond its TTL at each of ${points.length} probe points: etcd rejects its writes`,
  tier: 'P',
  needs: [],
  repetitions: { full: 15, tenth: 1 },
  async run(stand, repetitions) {
    const { evidence, accepted, refused, gaveUp, violations } = await stopsOf(stand, repetitions);
    stand.figure('holders stopped', repetitions * points.length);
    stand.figure('stale writes', `${accepted} accepted, ${refused} refused, ${gaveUp} without an answer`);
    expectJudged(stand, 'register', evidence);
    stand.expect(accepted === 0, `${accepted} stale writes were accepted`);
    // A client has nothing to write if it already sent its write, is about to release, or was never notified
    // of the grant.
    stand.expect(refused >= 2 * repetitions, 'those that were stopped have not tried to write');
    stand.add(violations);
  },
};

// guarantees.md: process-pause
export const firstLooks: Scenario = {
  number: 10,
  title:
    'After SIGCONT, a hold is invalid on the first check, before any event is handled, and its loss is signaled immediately',
  tier: 'P',
  needs: [],
  repetitions: { full: 15, tenth: 1 },
  async run(stand, repetitions) {
    const { entries } = (await stopsOf(stand, repetitions)).evidence;
    const notes = notesOf(entries);
    const looks = notes.filter(({ what }) => what === 'first look');
    const blind = looks.filter(({ facts }) => facts['isHeld'] === true);
    stand.figure('first looks', `${looks.length}, ${blind.length} of them said that it was held`);
    stand.expect(looks.length >= 4 * repetitions, `only ${looks.length} holds were looked at`);
    stand.expect(blind.length === 0, `still held at the first look: ${JSON.stringify(blind)}`);
    const late = looks.filter(({ facts }) => facts['wasTold'] === true);
    stand.expect(late.length === 0, `something came before the first look: ${JSON.stringify(late)}`);
    // A hold that is being released does not count as lost.
    const releases = operationsOf(entries).filter(({ call }) => call === 'release');
    const wasLost = ({ facts, at }: Note): boolean =>
      !releases.some(({ input, invokedAt }) => input['key'] === facts['key'] && invokedAt < at);
    const losses = looks.filter(wasLost).map((look) => ({ look, lostAt: lostAt(notes, look) }));
    stand.spread(
      'lost signal after SIGCONT',
      losses.map(({ look, lostAt }) => lostAt - resumedAt(notes, look)),
    );
    stand.expect(
      losses.every(({ look, lostAt }) => lostAt <= look.at),
      'a signal was not aborted when the first isHeld() returned',
    );
  },
};

/** Returns the time at which the hold's loss was reported, or Infinity if it never was. */
function lostAt(notes: readonly Note[], look: Note): number {
  const isLoss = ({ what, facts }: Note): boolean =>
    what === 'lost' && facts['token'] === look.facts['token'];
  return notes.find(isLoss)?.at ?? Infinity;
}

function resumedAt(notes: readonly Note[], look: Note): number {
  const isBefore = ({ what, client, at }: Note): boolean =>
    what === 'resumed' && client === look.client && at <= look.at;
  return notes.findLast(isBefore)?.at ?? 0;
}
