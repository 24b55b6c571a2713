import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { toText } from '../../../src/base/bytes.js';
import { maxJobsPerList, maxOffers, type Plan, plan } from '../../../src/queue/lists/planner.js';
import { encodeValue, listIn, type Offer, type WorkerEntry } from '../../../src/queue/lists/values.js';
import type { QueueView } from '../../../src/queue/lists/view.js';
import { type Op, txn } from '../../../src/store/model/operations.js';
import { depthOf, regroup } from '../../../src/store/request/txn-limit.js';
import { World } from '../../../src/testing/index.js';
import { isFullSize } from '../../support/full-size.js';
import { textOf } from './fleet.js';
import { type Job, keys, now, own, State } from './random-state.js';

const seeds = isFullSize ? 3_000 : 120;
let world: World;

beforeAll(async () => {
  world = await World.open({ trace: false });
});
afterAll(() => world[Symbol.asyncDispose]());

/** Runs a check on many states. It returns the names of the properties that fail. */
function forAll(count: number, check: (state: State) => Iterable<string>): readonly string[] {
  const failures = new Map<string, number>();
  for (let seed = 1; seed <= count; seed++) {
    for (const name of check(new State(world.engine, seed))) failures.getOrInsert(name, seed);
    world.compact();
  }
  return [...failures].map(([name, seed]) => `${name} (seed ${seed})`);
}

/** A job keeps its `born`, and its index within the stretch unless that has only one job. */
const idsOf = (jobs: readonly Job[]): string =>
  jobs
    .map(({ born }) => born)
    .sort((a, b) => a - b)
    .join();
const placeOf = ({ born, position }: Job): string => `${born}/${position}`;
const isWaiting = ({ worker, dueAt, isFirst }: Job): boolean => !worker && (dueAt === undefined || !!isFirst);
const precedes = (a: Job, b: Job): boolean =>
  (b.priority - a.priority || a.order - b.order || (a.position < b.position ? -1 : 1)) < 0;
const precedesInGroup = (a: Job, b: Job): boolean => (a.isFirst === b.isFirst ? precedes(a, b) : !!a.isFirst);

function isStartable(job: Job, jobs: readonly Job[], { groupConcurrency }: WorkerEntry): boolean {
  if (job.worker || (job.dueAt ?? 0) > now) return false;
  const group = jobs.filter((each) => each.group !== undefined && each.group === job.group);
  const isBlocked = group.some((each) => isWaiting(each) && each !== job && precedesInGroup(each, job));
  return !isBlocked && group.filter(({ worker }) => worker).length < groupConcurrency;
}

function keysIn(ops: readonly Op[]): readonly string[] {
  return ops.flatMap((op) =>
    op.kind === 'txn' ? keysIn(op.then) : toText(op.kind === 'put' ? op.key : op.range.key),
  );
}

function offersOf(state: State, worker: string): readonly Offer[] {
  const kvs = state.kvs.filter(({ key }) => toText(key).startsWith(`${keys.assignedTo(worker)}offer/`));
  return kvs.flatMap((kv) => listIn<Offer>(kv) ?? []);
}

function contentOf(view: QueueView): string {
  return textOf([view.members, view.assignedByGroup, [...view.candidates()], [...view.delayed.values()]]);
}

/** Checks what even a plan from a stale view must keep. @returns the jobs that it has assigned */
function* checkSafety(
  state: State,
  before: readonly Job[],
  view: QueueView,
): Generator<string, readonly Job[]> {
  const after = state.jobs;
  const assigned = new Set(before.filter(({ worker }) => worker).map(placeOf));
  const taken = after.filter((job) => job.worker && !assigned.has(placeOf(job)));
  if (idsOf(after) !== idsOf(before) || new Set(after.map(placeOf)).size < after.length)
    yield 'every job is in one list';
  const undue = (jobs: readonly Job[]): string => idsOf(jobs.filter(({ dueAt = 0 }) => dueAt > now));
  if (undue(after) !== undue(before) || taken.some(({ dueAt }) => dueAt)) yield 'no job starts early';
  for (const [group, jobs] of Map.groupBy(taken, (job) => job.group)) {
    const limits = jobs.map(({ worker = '' }) => view.members.get(worker)?.entry?.groupConcurrency ?? 0);
    const running = after.filter(
      (job) => job.group === group && assigned.has(placeOf(job)) && job.worker,
    ).length;
    if (group !== undefined && limits.sort().some((limit, i) => running + i >= limit))
      yield 'no group exceeds the limit of its recipient';
  }
  return taken;
}

/** Applies one plan, and checks it against all keys, whatever the view lacks. */
function* checkPlan(state: State, view: QueueView, planned: Plan): Generator<string> {
  const before = state.jobs;
  const { workers } = state;
  const responsesOf = (name: string): number =>
    offersOf(state, name).filter(({ respondsTo }) => respondsTo).length;
  const pending = [...workers].filter(([name, { poll }]) => poll && responsesOf(name) === 0);
  const op = txn(planned.change?.toMove() ?? {});
  const written = keysIn(op.then);
  if (new Set(written).size < written.length) yield 'no key is written twice';
  if (op.if.length > state.maxCompares || depthOf(regroup(op).op) > state.maxCompares + 20)
    yield 'the transaction fits its budget';
  if (!state.apply(planned)) yield 'a current plan is applied';
  const taken = yield* checkSafety(state, before, view);
  const places = new Set(taken.map(placeOf));
  const left = before.filter((job) => isWaiting(job) && !places.has(placeOf(job)));
  for (const job of taken) {
    if (left.some((each) => each.group === undefined && each.priority > job.priority)) yield 'priorities';
    if (left.some((each) => each.group === job.group && precedesInGroup(each, job)))
      yield 'FIFO and group order';
  }
  for (const [name = '', jobs] of Map.groupBy(taken, ({ worker }) => worker)) {
    const { capacity = 0, isFast } = workers.get(name) ?? {};
    const held = before.filter(({ worker }) => worker === name).length;
    if (held + jobs.length > (isFast ? 3 : 1) * capacity || jobs.length > maxJobsPerList) yield 'capacity';
    const bytes = jobs.reduce((sum, job) => sum + job.bytes, 0);
    if (name === own && jobs.length > 1 && bytes > 512 * 1024) yield 'the size of a claim';
  }
  const after = state.jobs;
  for (const [name, entry] of pending) {
    const hasRoom = entry.capacity > after.filter(({ worker }) => worker === name).length;
    if (
      hasRoom &&
      responsesOf(name) > 0 &&
      after.some((job) => job.isOffered || isStartable(job, after, entry))
    )
      yield 'no false empty response';
  }
}

/** Plans until nothing is left to do. */
function* checkPlans(state: State): Generator<string> {
  for (let step = 0; step < 200; step++) {
    const share = state.pick(1, 1, 0, 0.5);
    const view = state.view(share);
    const planned = plan(view, state.situation(view));
    if (planned.change) yield* checkPlan(state, view, planned);
    else if (share === 1) return;
  }
  yield 'plans reach a fixed point';
}

describe('on random states', () => {
  it('every plan is safe and in order, and the last leaves no free worker beside a startable job', () => {
    const failures = forAll(seeds, function* (state) {
      yield* checkPlans(state.fill());
      const { jobs, workers } = state;
      if (jobs.some(({ isOffered, worker = '' }) => isOffered && !workers.has(worker))) yield 'offers return';
      if (jobs.some(({ dueAt = Infinity }) => dueAt <= now)) yield 'due jobs move';
      for (const [name, entry] of workers) {
        const offers = offersOf(state, name);
        const isFree = entry.capacity > jobs.filter(({ worker }) => worker === name).length;
        // A worker with an empty offer, or with as many as it can claim at once, has to write first.
        const isListening =
          offers.length < maxOffers && offers.every(({ stretches }) => stretches.length > 0);
        if (isFree && isListening && jobs.some((job) => isStartable(job, jobs, entry)))
          yield 'work conservation';
        if (entry.poll && offers.length === 0 && isFree && !jobs.some(({ isOffered }) => isOffered))
          yield 'every poll gets a response';
      }
    });

    expect(failures).toEqual([]);
  });

  it('a plan from a stale view is refused or harmless', () => {
    let applied = 0;
    const failures = forAll(seeds, function* (state) {
      const stale = state.fill().view();
      const planned = plan(stale, state.situation(stale));
      const { jobs } = state;
      const job = jobs[state.below(jobs.length)];
      const change = state.pick('turn', 'leave', 'claim', 'enqueue');
      if (change === 'turn') {
        state.enqueue({ group: 'a', priority: 9 });
        state.register(own, { capacity: 30 });
        const view = state.view();
        state.apply(plan(view, state.situation(view)));
      } else if (change === 'enqueue' || !job) state.enqueue({ priority: 9 });
      else {
        const value = state.kvs.find(({ key }) => toText(key) === job.key)?.value ?? new Uint8Array();
        state.remove(job.key);
        if (change === 'claim' && job.worker) state.put(keys.run(job.worker, 9), toText(value));
      }
      const before = state.jobs;
      if (planned.change && state.apply(planned)) applied++;
      yield* checkSafety(state, before, stale);
    });

    expect(failures).toEqual([]);
    expect(applied).toBeGreaterThan(seeds / 5);
  });

  it('the same input gives the same plan, and stays unchanged', () => {
    const failures = forAll(seeds / 3, function* (state) {
      const view = state.fill().view();
      const situation = state.situation(view);
      const before = contentOf(view);
      const [first, second] = [1, 2]
        .map(() => plan(view, situation))
        .map((each) => textOf([each, each.change?.toMove()]));
      if (first !== second) yield 'the same plan';
      if (contentOf(view) !== before) yield 'the view is unchanged';
    });

    expect(failures).toEqual([]);
  });

  it('idle workers get equal shares of their free slots before any gets jobs ahead', () => {
    const failures = forAll(seeds / 3, function* (state) {
      const capacities = Array.from({ length: 2 + state.below(6) }, () => state.pick(1, 2, 10, 50));
      capacities.forEach((capacity, i) =>
        state.register(`w${i}`, { capacity, isFast: state.pick(true, false) }),
      );
      for (let n = 3; n > 0; n--) state.enqueue({ count: 1 + state.below(30) });
      const view = state.view();
      state.apply(plan(view, state.situation(view)));
      const { jobs } = state;
      const counts = capacities.map((_, i) => jobs.filter(({ worker }) => worker === `w${i}`).length);
      const least = Math.min(...counts.filter((count, i) => count < (capacities[i] ?? 0)));
      if (counts.some((count, i) => count > Math.min(least + 1, capacities[i] ?? 0)) && least < Infinity)
        yield 'equal shares';
    });

    expect(failures).toEqual([]);
  });
});

describe('a plan', () => {
  it('moves a job whose due time is wrong, instead of starting it', () => {
    const state = new State(world.engine, 1);
    state.register(own, { capacity: 5 });
    for (let i = 0; i < 60; i++) state.enqueue({ dueAt: now - 5, delayMs: 700 });
    for (const moved of [47, 60]) {
      const view = state.view();
      for (const list of view.delayed.values())
        if (list.content.delayMs) view.skewed.set(list.key, { list, dueAt: now + 700 });
      state.apply(plan(view, state.situation(view)));

      expect(state.jobs.filter(({ dueAt }) => dueAt === now + 700)).toHaveLength(moved);
    }
  });

  it('starts the next job of a group in the transaction that finishes the previous one', () => {
    const state = new State(world.engine, 1);
    state.register(own, { capacity: 9 });
    state.put(keys.run(own, 0), encodeValue({ stretches: [state.stretch({ group: 'a' })] }));
    state.enqueue({ group: 'a' });
    state.enqueue({ group: 'a' });
    const view = state.view();

    expect(plan(view, state.situation(view)).own.stretches).toHaveLength(0);
    expect(plan(view, { ...state.situation(view), finishing: ['a'] }).own.stretches).toHaveLength(1);
  });

  it('refuses the second of two plans that start different jobs of a group', () => {
    const state = new State(world.engine, 1);
    state.register(own, { capacity: 9 });
    state.enqueue({ group: 'a' });
    const stale = state.view();
    const late = plan(stale, state.situation(stale));
    state.enqueue({ group: 'a', priority: 9 });
    state.enqueue({ group: 'a', priority: 9 });
    const view = state.view();

    expect(state.apply(plan(view, state.situation(view)))).toBe(true);
    expect(state.apply(late)).toBe(false);
  });

  it('leaves the offers alone that its transaction claims', () => {
    const state = new State(world.engine, 1);
    state.register(own, { capacity: 0, poll: 1 });
    state.put(keys.offer(own, 0), encodeValue({ stretches: [state.stretch()] }), 9_000);
    const view = state.view();

    expect(plan(view, state.situation(view)).change).toBeDefined();
    expect(plan(view, { ...state.situation(view), isClaiming: true }).change).toBeUndefined();
  });

  it('gives no empty response while due jobs may lie beyond the window', () => {
    const state = new State(world.engine, 1);
    state.register(own, { poll: 1 });
    state.enqueue({ dueAt: now - 5 });
    state.enqueue({ dueAt: now + 900, group: 'a', isFirst: true });
    const view = state.view(0);

    expect(plan(view, state.situation(view)).change).toBeUndefined();
  });

  it('does not take back a surplus that the starving worker could not start', () => {
    const state = new State(world.engine, 1);
    state.register(own, { groupConcurrency: 1 });
    state.register('w1', { groupConcurrency: 3, isFast: true });
    state.put(keys.run('w1', 0), encodeValue({ stretches: [state.stretch({ group: 'a' })] }), 100);
    state.put(keys.offer('w1', 0), encodeValue({ stretches: [state.stretch({ group: 'a' })] }), 100);
    const view = state.view();

    expect(plan(view, state.situation(view)).change).toBeUndefined();
  });

  it('offers jobs ahead in whole shares, to the worker with the fewest first', () => {
    const state = new State(world.engine, 1);
    for (const name of ['w1', 'w2', 'w3']) {
      state.register(name, { capacity: 3, isFast: true });
      state.put(keys.run(name, 0), encodeValue({ stretches: [1, 2, 3].map(() => state.stretch()) }));
    }
    state.put(keys.offer('w1', 0), encodeValue({ stretches: [state.stretch()] }));
    for (let i = 0; i < 4; i++) state.enqueue();
    const view = state.view();
    state.apply(plan(view, state.situation(view)));

    const offered = state.jobs.flatMap(({ worker, isOffered }) => (isOffered ? [worker] : []));
    expect(offered.sort()).toEqual(['w1', 'w2', 'w2', 'w2', 'w3']);
  });

  it('avoids an offer key that another application wrote', () => {
    const state = new State(world.engine, 1);
    state.register('w1', {});
    state.put(keys.offer('w1', 0), 'foreign');
    state.enqueue();
    const view = state.view();

    expect(state.apply(plan(view, state.situation(view)))).toBe(true);
    expect(state.jobs).toMatchObject([{ worker: 'w1' }]);
  });
});
