import { type Hold, put } from '../../../src/index.js';
import { textOf } from '../history/facts.js';
import { judgePlans, readStoredPlan } from '../history/invariants/plans.js';
import { judgeErrors } from '../history/invariants/reasons.js';
import { type Life, livesOf, livesRightBelow } from '../history/lives.js';
import { type Change, type Entry, notesOf, operationsOf } from '../history/record.js';
import { withOwnNames } from '../history/own-names.js';
import { told, whole } from './locking.js';
import type { Desk, Workload } from './workload.js';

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

  async turn(desk) {
    const { random } = desk;
    await takePart(desk, { until: 1 });
    await desk.pause(random.between(0, 1_000));
  },

  /** The only remaining member must get all shards. */
  finish: (desk) => takePart(desk, { until: count }),

  judge(evidence) {
    const { entries, changes, namespace, lagMs = 0 } = withOwnNames(evidence);
    const plans = changes.filter(({ key }) => key === `${namespace}/shards/${name}`);
    return [
      ...judgeWork(entries, changes, lagMs).map((what) => ({ rule: 'I1', what })),
      ...judgeWrites(changes).map((what) => ({ rule: 'I3', what })),
      ...judgePlans(plans.map(({ value }) => readStoredPlan(value))).map((what) => ({ rule: 'plan', what })),
      ...judgeErrors(operationsOf(entries)),
    ];
  },
};

/**
 * Participates until the client owns `until` shards at the same time, and then a while longer. If it never
 * gets them, the client blocks.
 */
async function takePart(desk: Desk, { until }: { readonly until: number }): Promise<void> {
  const { random, signal, conclave } = desk;
  const stop = new AbortController();
  const running = new Set<number>();
  const work = async (shard: number, hold: Hold): Promise<void> => {
    running.add(shard);
    desk.claim(name, hold);
    desk.note('begin', name, { shard, ...told(hold) });
    const write = (): Promise<unknown> => hold.commit([put(`${written}${shard}`, String(hold.fencingToken))]);
    await desk.call('write', name, told(hold), write).catch(() => {});
    for (let more = whole(desk, 0, 50); more > 0 && !hold.signal.aborted; more--) await desk.pause(100);
    await desk.pause(random.next() < 0.5 ? 0 : random.between(0, 500));
    await desk.call('end', name, told(hold), async () => {});
    running.delete(shard);
  };
  const run = desk.call('run', name, {}, () =>
    conclave
      .group(name)
      .shards(count)
      .run(work, { signal: stop.signal, pauseMs: 100, drainTimeoutMs: 60_000 }),
  );
  const state = { isRunning: true };
  const ended = run.finally(() => (state.isRunning = false));
  ended.catch(() => {});
  while (state.isRunning && !signal.aborted && running.size < until) await desk.pause(50);
  await desk.pause(random.between(0, 3_000));
  stop.abort(new Error('enough'));
  await ended;
}

/**
 * I1: checks that only the owner of a shard works on it, and that the shard is not released before that work
 * ends, unless the session was lost.
 */
function judgeWork(entries: readonly Entry[], changes: readonly Change[], lagMs: number): string[] {
  const lives = livesOf(changes);
  const tickets = new Map(lives.map((life) => [life.key, life]));
  const sessions = new Map(lives.filter(isSession).map((life) => [life.lease, life]));
  const endedAt = new Map(
    operationsOf(entries)
      .filter(({ call }) => call === 'end')
      .map(({ input, invokedAt }) => [textOf(input, 'key'), invokedAt]),
  );
  const begun = new Set<string>();
  return notesOf(entries).flatMap(({ what, client, facts, at }) => {
    if (what !== 'begin') return [];
    const key = textOf(facts, 'key');
    if (begun.has(key)) return [`${client} works twice by ${key}`];
    begun.add(key);
    const ticket = tickets.get(key);
    if (!ticket) return [`${client} works on a shard by ${key}, which never stood`];
    const folder = key.slice(0, key.lastIndexOf('/') + 1);
    const owner = livesRightBelow(lives, folder).find(
      (each) => each.createRevision < ticket.createRevision && each.deletedAt > at + lagMs,
    );
    if (owner) return [`${client} works on what ${owner.key} owns, by ${key}`];
    const session = sessions.get(ticket.lease);
    const wasLost = session === undefined || session.deleteRevision <= ticket.deleteRevision;
    const isEarly = ticket.deletedAt + lagMs < (endedAt.get(key) ?? -Infinity);
    return isEarly && !wasLost ? [`${key} was given back while ${client} worked on it`] : [];
  });
}

function isSession({ key }: Life): boolean {
  return /\/session\/[0-9a-f]+$/.test(key);
}

/** I3: checks that a former owner does not write for a shard after a newer owner has. */
function judgeWrites(changes: readonly Change[]): string[] {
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
