import { type Hold, put } from '../../../src/index.js';
import { textOf } from '../history/facts.js';
import { checkPlans, readStoredPlan } from '../history/invariants/plans.js';
import { checkUnexpectedErrors } from '../history/invariants/reasons.js';
import { type Lifetime, lifetimesOf, lifetimesDirectlyUnder } from '../history/lifetimes.js';
import { type Change, type Entry, notesOf, operationsOf } from '../history/record.js';
import { withUniqueKeys } from '../history/unique-keys.js';
import { holdFacts, randomInt } from './locking.js';
import type { WorkloadContext, Workload } from './workload.js';

const name = 'g';
const count = 7;
/** The prefix of one key per shard number, which the shard's owner writes under its guard. */
const written = 'app/shard/';

/** Clients join sharded work for a while, and write a key for each shard that they own. */
export const shards: Workload = {
  name: 'shards',
  weight: 2,
  clients: 3,
  sometimes: ['run: ok', 'begin', 'lost', 'write: ok', 'shards.planned'],

  async runRound(context) {
    const { random } = context;
    await participate(context, { until: 1 });
    await context.pause(random.between(0, 1_000));
  },

  /** The only remaining member must get all shards. */
  finish: (context) => participate(context, { until: count }),

  check(evidence) {
    const { entries, changes, namespace, lagMs = 0 } = withUniqueKeys(evidence);
    const plans = changes.filter(({ key }) => key === `${namespace}/shards/${name}`);
    return [
      ...checkWork(entries, changes, lagMs).map((what) => ({ rule: 'I1', what })),
      ...checkWrites(changes).map((what) => ({ rule: 'I3', what })),
      ...checkPlans(plans.map(({ value }) => readStoredPlan(value))).map((what) => ({ rule: 'plan', what })),
      ...checkUnexpectedErrors(operationsOf(entries)),
    ];
  },
};

/**
 * Participates until the client owns `until` shards at the same time, and then a while longer. If it never
 * gets them, the client blocks.
 */
async function participate(context: WorkloadContext, { until }: { readonly until: number }): Promise<void> {
  const { random, signal, conclave } = context;
  const stop = new AbortController();
  const running = new Set<number>();
  const work = async (shard: number, hold: Hold): Promise<void> => {
    running.add(shard);
    context.claim(name, hold);
    context.note('begin', name, { shard, ...holdFacts(hold) });
    const write = (): Promise<unknown> => hold.commit([put(`${written}${shard}`, String(hold.fencingToken))]);
    await context.call('write', name, holdFacts(hold), write).catch(() => {});
    for (let more = randomInt(context, 0, 50); more > 0 && !hold.signal.aborted; more--)
      await context.pause(100);
    await context.pause(random.next() < 0.5 ? 0 : random.between(0, 500));
    await context.call('end', name, holdFacts(hold), async () => {});
    running.delete(shard);
  };
  const run = context.call('run', name, {}, () =>
    conclave
      .group(name)
      .shards(count)
      .run(work, { signal: stop.signal, pauseMs: 100, drainTimeoutMs: 60_000 }),
  );
  const state = { isRunning: true };
  const ended = run.finally(() => (state.isRunning = false));
  ended.catch(() => {});
  while (state.isRunning && !signal.aborted && running.size < until) await context.pause(50);
  await context.pause(random.between(0, 3_000));
  stop.abort(new Error('enough'));
  await ended;
}

/**
 * I1: checks that only the owner of a shard works on it, and that the shard is not released before that work
 * ends, unless the session was lost.
 */
function checkWork(entries: readonly Entry[], changes: readonly Change[], lagMs: number): string[] {
  const lifetimes = lifetimesOf(changes);
  const tickets = new Map(lifetimes.map((lifetime) => [lifetime.key, lifetime]));
  const sessions = new Map(lifetimes.filter(isSession).map((lifetime) => [lifetime.lease, lifetime]));
  const endedAt = new Map(
    operationsOf(entries)
      .filter(({ call }) => call === 'end')
      .map(({ input, invokedAt }) => [textOf(input, 'key'), invokedAt]),
  );
  const started = new Set<string>();
  return notesOf(entries).flatMap(({ what, client, facts, at }) => {
    if (what !== 'begin') return [];
    const key = textOf(facts, 'key');
    if (started.has(key)) return [`${client} started work twice under ${key}`];
    started.add(key);
    const ticket = tickets.get(key);
    if (!ticket) return [`${client} works on a shard under ${key}, which never existed`];
    const keyPrefix = key.slice(0, key.lastIndexOf('/') + 1);
    const owner = lifetimesDirectlyUnder(lifetimes, keyPrefix).find(
      (each) => each.createRevision < ticket.createRevision && each.deletedAt > at + lagMs,
    );
    if (owner) return [`${client} works on the shard of ${owner.key} under ${key}`];
    const session = sessions.get(ticket.lease);
    const wasLost = session === undefined || session.deleteRevision <= ticket.deleteRevision;
    const isEarly = ticket.deletedAt + lagMs < (endedAt.get(key) ?? -Infinity);
    return isEarly && !wasLost ? [`${key} was released while ${client} worked on it`] : [];
  });
}

function isSession({ key }: Lifetime): boolean {
  return /\/session\/[0-9a-f]+$/.test(key);
}

/** I3: checks that a former owner does not write for a shard after a newer owner has. */
function checkWrites(changes: readonly Change[]): string[] {
  const tokens = new Map<string, number>();
  return changes.flatMap(({ type, key, value, revision }) => {
    if (type === 'delete' || !key.startsWith(written)) return [];
    const last = tokens.get(key) ?? 0;
    tokens.set(key, Number(value));
    return Number(value) < last
      ? [`${key} was written by ${value} after ${last}, at revision ${revision}`]
      : [];
  });
}
