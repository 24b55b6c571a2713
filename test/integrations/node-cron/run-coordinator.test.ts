import type { RunCoordinator } from 'node-cron';
import { expect, it } from 'vitest';
import { prefix, toText } from '../../../src/index.js';
import { runCoordinator } from '../../../src/integrations/node-cron/index.js';
import { discoverNamespaces } from '../../../src/dashboard/overview/discover.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { mentioning } from '../../support/mentioning.js';
import { collectWarnings } from '../../support/warnings.js';

const instant = (second: number): string => new Date(Date.UTC(2027, 0, 5, 2, 0, second)).toISOString();
const key = (second: number): string => `report:${instant(second)}`;
const claim = {
  method: 'txn',
  where: ({ then }: RequestTo<'txn'>) =>
    then.some((op) => op.kind === 'put' && toText(op.key).includes('/cron/')),
} as const;

async function replica(world: World, name: string) {
  const client = await world.client({ name, holder: name });
  return { client, ...(runCoordinator(client) satisfies RunCoordinator) };
}

// guarantees.md: cron-at-most-once
it('grants an occurrence to exactly one concurrent caller and records the winner', async () => {
  await using world = await World.open();
  const all = await Promise.all(['a', 'b', 'c'].map((name) => replica(world, name)));
  const responses = await world.run(Promise.all([...all, ...all].map((each) => each.shouldRun(key(0)))));
  expect(responses.filter(Boolean)).toHaveLength(1);
  const name = 'abcabc'[responses.indexOf(true)];
  expect(await all[2]!.runs('report')).toMatchObject([{ instant: instant(0), holder: { name } }]);
});

it.each([200, 120_000])(
  'rejects a replica whose clock is %i ms behind, even after the winner has closed',
  async (ms) => {
    await using world = await World.open();
    const [a, b] = [await replica(world, 'a'), await replica(world, 'b')];
    expect(await a.shouldRun(key(0))).toBe(true);
    await a.client.close();
    await world.advance(ms);
    expect([await b.shouldRun(key(0)), await b.shouldRun(key(1))]).toEqual([false, true]);
  },
);

it('keeps working after a claim from a clock that is years ahead', async () => {
  await using world = await World.open();
  const a = await replica(world, 'a');
  for (const second of [1e8, 1, 0]) expect(await a.shouldRun(key(second))).toBe(true);
  expect((await a.runs('report')).map((run) => run.instant)).toEqual([1e8, 1, 0].map(instant));
});

it('keeps 100 keys and rejects an occurrence that is older than all of them', async () => {
  await using world = await World.open();
  const a = await replica(world, 'a');
  for (let second = 0; second < 105; second++) await a.shouldRun(key(second));
  expect((await world.store.get(prefix('conclave/cron/'))).count).toBe(100);
  expect(await a.shouldRun(key(5))).toBe(false);
  await expect(a.shouldRun(key(4))).rejects.toMatchObject({
    code: 'CONFLICT',
    message: expect.stringContaining('conclave/cron/report/') as string,
  });
});

it('rejects a delayed claim that arrives after its occurrence has run and been pruned', async () => {
  await using world = await World.open();
  const [a, b] = [await replica(world, 'a'), await replica(world, 'b')];
  const fault = world.delayRequest(a.client, { ...claim, ms: 100, isSilent: true });
  const late = a.shouldRun(key(0));
  await world.settle();
  expect(fault.hasFired).toBe(true);
  for (let second = 0; second <= 100; second++) expect(await b.shouldRun(key(second))).toBe(true);
  await expect(world.run(late)).rejects.toMatchObject({ code: 'CONFLICT' });
});

it.each(['dropRequest', 'dropReply', 'delayRequest', 'repeatRequest'] as const)(
  'runs an occurrence once despite %s',
  async (faultKind) => {
    await using world = await World.open();
    const [a, b] = [await replica(world, 'a'), await replica(world, 'b')];
    const fault =
      faultKind === 'dropRequest' || faultKind === 'dropReply'
        ? world[faultKind](a.client, claim)
        : world[faultKind](a.client, { ...claim, ms: 3_000 });
    expect(await world.run(a.shouldRun(key(0)))).toBe(true);
    await world.advance(5_000);
    expect(await b.shouldRun(key(0))).toBe(false);
    expect(fault.hasFired).toBe(true);
    expect((await world.store.get(`conclave/cron/report/${instant(0)}`)).kvs[0]?.version).toBe(1n);
  },
);

it('rejects within dialTimeoutMs while etcd is unavailable, leaves the occurrence to other replicas, and recovers', async () => {
  await using world = await World.open();
  const [a, b] = [await replica(world, 'a'), await replica(world, 'b')];
  await a.shouldRun(key(0));
  world.partition(a.client);
  await expect(world.run(a.shouldRun(key(1)), { limitMs: 5_001 })).rejects.toMatchObject({
    code: 'UNAVAILABLE',
  });
  expect(await b.shouldRun(key(1))).toBe(true);
  await world.advance(30_000);
  world.mend();
  expect(await world.run(a.shouldRun(key(2)))).toBe(true);
});

it('keeps tasks separate, whatever their names', async () => {
  await using world = await World.open();
  const a = await replica(world, 'a');
  const tasks = ['a', 'a/b', 'a:b\n', key(0)];
  for (const task of tasks) expect(await a.shouldRun(`${task}:${instant(0)}`)).toBe(true);
  for (const task of tasks) expect(await a.runs(task)).toHaveLength(1);
});

it('does not hide the other resources of a namespace from the overview when it has many keys', async () => {
  await using world = await World.open();
  for (let i = 0; i < 250; i++) await world.store.put(`conclave/cron/task-${i}/${instant(0)}`, '');
  await (await world.client()).queue('mails').enqueue(1);
  expect((await discoverNamespaces(world.store)).found.get('conclave')?.has('queue')).toBe(true);
});

it('rejects invalid input before any I/O', async () => {
  await using world = await World.open();
  const a = await replica(world, 'a');
  expect(() => runCoordinator(Promise.resolve(a.client) as never)).toThrow('await connect');
  await expect(a.shouldRun('report')).rejects.toThrow(mentioning('shouldRun', '"report"'));
  await expect(a.runs('')).rejects.toThrow(TypeError);
  expect(world.calls(a.client)).toEqual([]);
});

it('leaves occurrences to other replicas during a shutdown, which waits for a run that was being claimed', async () => {
  await using world = await World.open();
  const [a, b] = [await replica(world, 'a'), await replica(world, 'b')];
  expect(await b.shouldRun(key(0))).toBe(true);
  expect(await a.shouldRun(key(0))).toBe(false);
  const claimed = a.shouldRun(key(1));
  const shutdown = a.client.shutdown();

  expect(await claimed).toBe(true);
  await world.advance(5_000);
  expect([await a.shouldRun(key(2)), await b.shouldRun(key(2))]).toEqual([false, true]);
  expect(await a.client.mutex('m').run(() => 'usable')).toBe('usable');

  a.onComplete?.(key(1));
  await world.run(shutdown, { limitMs: 100 });
  await expect(a.shouldRun(key(3))).rejects.toMatchObject({ code: 'CLOSED' });
});

it('names a run that outlasts the drain, and does not delay close()', async () => {
  await using world = await World.open();
  const warnings = collectWarnings();
  const [a, b] = [await replica(world, 'a'), await replica(world, 'b')];
  expect([await a.shouldRun(key(0)), await b.shouldRun(key(1))]).toEqual([true, true]);
  await world.run(a.client.close(), { limitMs: 100 });
  await world.run(b.client.shutdown({ drainTimeoutMs: 1_000 }), { limitMs: 1_100 });
  expect(warnings).toEqual([expect.stringContaining(key(1))]);
});

it('sees older claims after an operator has deleted a full log', async () => {
  await using world = await World.open();
  const [a, b] = [await replica(world, 'a'), await replica(world, 'b')];
  for (let second = 1_000; second < 1_105; second++) await a.shouldRun(key(second));
  await world.store.remove(prefix('conclave/cron/'));
  expect([await b.shouldRun(key(0)), await a.shouldRun(key(0))]).toEqual([true, false]);
});
