/* Compares a converted queue with what its keys of format 1 stated. */
import { expect } from 'vitest';
import type { JobInfo, JobsOptions, Queue } from '../../../../src/index.js';
import type { World } from '../../../../src/testing/index.js';
import { keysOf, type OldJob, oldJobsIn, type QueueKeys } from './old-jobs.js';

const seal = [
  ...Array.from({ length: 10 }, (_, priority) => `floor/ready/${priority}`),
  ...['format/2', 'keepers/sealed', 'ready/converted', 'workers/limits'],
];
/** The keys that the conversion deletes or replaces with the seal. */
const replaced =
  /^(ready|group|delayed|active|slot|floor|pin|rate|workers|keepers|format)\/|^limits\/[^/]+\/(starts|token-)/;
/** The keys in which either format may store the state of an unfinished job. */
const ofJobs = /^(live|place|record|held|next-run)\//;
const leaked =
  /^(job|place|record|progress|held|next-run|cancel|live\/(ready|group|delayed|assigned\/[^/]+\/run))\//;

/** The order in which format 1 would have started some jobs. Groups take turns, so no order holds between them. */
function sequencesOf(jobs: readonly OldJob[]): readonly (readonly OldJob[])[] {
  const inGroups = jobs.filter(({ body, state, hasSlot }) => body.group && (hasSlot || state === 'group'));
  return [
    jobs.filter(({ state }) => state === 'ready'),
    jobs.filter(({ state, body }) => state === 'delayed' && body.group === undefined),
    ...Map.groupBy(inGroups, ({ body }) => body.group).values(),
  ];
}

const idsOf = (jobs: readonly { readonly id: string }[]): string[] => jobs.map(({ id }) => id);

/** Reports the first difference, because a diff of 100,000 items takes minutes. */
function expectItems(actual: readonly unknown[], expected: readonly unknown[], what: string): void {
  const first = expected.findIndex((each, i) => JSON.stringify(each) !== JSON.stringify(actual[i]));
  const from = first < 0 ? expected.length : first;
  expect(actual.slice(from, from + 5), `${what}, from item ${from}`).toEqual(expected.slice(from, from + 5));
}

/** Asserts that only the seal remains of format 1, and that no body or other key has changed. */
export function expectConvertedKeys(world: World, name: string, before: QueueKeys): void {
  const after = keysOf(world, name);
  expectItems(
    [...after.keys()].filter((key) => replaced.test(key)),
    seal,
    `${name}: old keys`,
  );
  const others = (keys: QueueKeys): unknown[] =>
    [...keys].flatMap(([key, { modified }]) =>
      replaced.test(key) || ofJobs.test(key) ? [] : [[key, modified]],
    );
  expectItems(others(after), others(before), `${name}: unchanged keys`);
}

function described(job: OldJob): unknown {
  const { id, state, body, record, dueAt, nextRun } = job;
  const waiting = body.group === undefined ? 'ready' : 'grouped';
  return {
    id,
    state: { ready: waiting, group: waiting, delayed: 'delayed', held: 'held', active: 'running' }[state],
    ...{
      value: body.value,
      priority: body.priority,
      group: body.group,
      enqueuedAt: Math.trunc(body.enqueuedAt),
    },
    ...{ dueAt, failures: record.failures, crashes: record.crashes, error: record.error },
    errors: (record.errors ?? []).flatMap((each) => (each.isUnknownType ? [] : [[each.attempt, each.error]])),
    after: state === 'held' ? idsOf(record.after ?? []) : undefined,
    nextRun: nextRun?.value,
    running: state === 'active' ? { isOrphan: true, isCancelled: job.isCancelled } : undefined,
  };
}

function observed(job: JobInfo): unknown {
  const { id, state, value, priority, group, failures, crashes, error, after, running } = job;
  return {
    ...{ id, state, value, priority, group, enqueuedAt: job.enqueuedAt.getTime() },
    ...{ dueAt: job.runAt?.getTime(), failures, crashes, error },
    errors: job.errors.map((each) => [each.attempt, each.error]),
    after,
    nextRun: job.nextRun?.value,
    running: running && { isOrphan: running.isOrphan, isCancelled: running.isCancelled ?? false },
  };
}

async function listAll(queue: Queue, options: JobsOptions<'waiting' | 'running'>): Promise<JobInfo[]> {
  const all: JobInfo[] = [];
  let after: string | undefined;
  do {
    const page = await queue.jobs({ ...options, after, limit: 100 });
    all.push(...page.jobs);
    after = page.next;
  } while (after !== undefined);
  return all;
}

/** Asserts that `inspect`, `limits`, `jobs` and `get` show the old jobs, in order. No worker may have run yet. */
export async function expectSameJobs(queue: Queue, name: string, before: QueueKeys): Promise<void> {
  const jobs = oldJobsIn(before);
  const { ready, grouped, delayed, held, dead, running, isPaused } = await queue.inspect();
  const count = (...states: OldJob['state'][]): number =>
    jobs.filter(({ state }) => states.includes(state)).length;
  const isBlocking = (job: OldJob): boolean => job.state === 'delayed' && job.hasSlot;
  const blocking = jobs.filter(isBlocking).length;
  const ungrouped = jobs.filter(({ state, body }) => state === 'ready' && body.group === undefined);
  expect({ ready, grouped, delayed, held, dead, running: running.length, isPaused }, name).toEqual({
    ready: ungrouped.length,
    grouped: count('ready', 'group') - ungrouped.length + blocking,
    delayed: count('delayed') - blocking,
    held: [...before.keys()].filter((key) => key.startsWith('held/')).length,
    dead: [...before.keys()].filter((key) => key.startsWith('dead/')).length,
    running: count('active'),
    isPaused: before.has('workers/paused'),
  });
  const limits = JSON.parse(before.get('workers/limits')?.value ?? '{}') as Record<string, unknown>;
  const { concurrency, rate } = await queue.limits();
  expect([concurrency, rate], name).toEqual([limits['concurrency'], limits['rate']]);

  const all = [
    ...(await listAll(queue, { state: 'waiting' })),
    ...(await listAll(queue, { state: 'running' })),
  ];
  const listed = all.filter(({ isNextRun }) => !isNextRun);
  const indexOf = new Map(listed.map(({ id }, i) => [id, i]));
  expect(listed.length, name).toBe(jobs.length);
  expectItems(
    jobs.map(({ id }) => indexOf.has(id) && observed(listed[indexOf.get(id)!]!)),
    jobs.map(described),
    `${name}: jobs`,
  );
  const [, ...others] = sequencesOf(jobs.filter((job) => job.state !== 'active' && !isBlocking(job)));
  for (const sequence of [ungrouped, ...others]) expectOrder(idsOf(sequence), indexOf, `${name}: listing`);

  const sample = jobs.filter((_, i) => i % Math.ceil(jobs.length / 200) === 0);
  const found = await Promise.all(sample.map(({ id }) => queue.get(id)));
  expectItems((found as JobInfo[]).map(observed), sample.map(described), `${name}: get`);
}

function expectOrder(ids: readonly string[], indexOf: ReadonlyMap<string, number>, what: string): void {
  if (ids.length < 2) return;
  expectItems(
    ids.toSorted((a, b) => indexOf.get(a)! - indexOf.get(b)!),
    ids,
    what,
  );
}

interface Start {
  readonly id: string;
  readonly value: unknown;
  readonly attempt: number;
  readonly at: number;
}

/** Removes the limits and schedules, runs all jobs, and asserts that each starts once, in order, and leaves no key. */
export async function expectDrains(
  world: World,
  queue: Queue,
  { name, before, concurrency = 1 }: { name: string; before: QueueKeys; concurrency?: number },
): Promise<void> {
  const jobs = oldJobsIn(before);
  await liftLimits(queue, before);
  const isBlocked = ({ record }: OldJob): boolean =>
    record.after?.some(({ id }) => before.has(`dead/${encodeURIComponent(id)}`)) ?? false;
  for (const { id } of jobs.filter(isBlocked)) expect(await queue.cancel(id)).toBe('waiting');

  const starts: Start[] = [];
  await queue.work(
    ({ id, value, attempt }) => void starts.push({ id, value, attempt, at: world.wallNow() }),
    {
      concurrency,
      untilEmpty: true,
    },
  );

  const diesOfCrash = ({ state, record }: OldJob): boolean =>
    state === 'active' && record.crashes + 1 >= (record.maxCrashes ?? 3);
  const started = jobs.filter((job) => !isBlocked(job) && !diesOfCrash(job) && !job.isCancelled);
  const startsOf = Map.groupBy(starts, ({ id }) => id);
  expectItems(
    started.map(({ id }) => [id, startsOf.get(id)?.map(({ value, attempt }) => [value, attempt])]),
    started.map(({ id, state, body, record, nextRun }) => {
      const attempt = record.failures + record.crashes + (state === 'active' ? 2 : 1);
      return [id, [[body.value, attempt], ...(nextRun ? [[nextRun.value, 1]] : [])]];
    }),
    `${name}: starts`,
  );
  expect(startsOf.size, name).toBe(started.length);

  const indexOf = new Map(starts.map(({ id }, i) => [id, i] as const).reverse());
  for (const sequence of sequencesOf(started)) expectOrder(idsOf(sequence), indexOf, `${name}: order`);
  const isEarly = ({ id, dueAt = 0, record }: OldJob): boolean =>
    startsOf.get(id)![0]!.at < dueAt ||
    (record.after ?? []).some((each) => (indexOf.get(each.id) ?? -1) > indexOf.get(id)!);
  expectItems(idsOf(started.filter(isEarly)), [], `${name}: early starts`);
  for (const job of jobs.filter((each) => each.isCancelled || diesOfCrash(each)))
    expect(await queue.get(job.id), name).toMatchObject({ state: job.isCancelled ? 'cancelled' : 'dead' });
  expectItems(
    [...keysOf(world, name).keys()].filter((key) => leaked.test(key)),
    [],
    `${name}: leaked keys`,
  );
}

async function liftLimits(queue: Queue, before: QueueKeys): Promise<void> {
  for (const key of before.keys()) {
    const [kind, name = '', part] = key.split('/').map(decodeURIComponent);
    if (key === 'workers/paused') await queue.resume();
    else if (kind === 'schedule') await queue.unschedule(name);
    else if (kind === 'limits' && part === 'paused') await queue.resume({ group: name });
    else if (kind === 'limits' && part === 'overrides')
      await queue.setLimits({ group: name, concurrency: null, rate: null });
  }
}
