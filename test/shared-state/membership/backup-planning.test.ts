import { afterEach, beforeEach, expect, it } from 'vitest';
import { type Conclave, toText } from '../../../src/index.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { Worker } from './worker.js';

const planKey = 'conclave/shards/g';
const sessionTtlMs = 3_000;
const backupMs = sessionTtlMs + 100;
let world: World;

beforeEach(async () => {
  world = await World.open({ trace: false });
  world.allowKeys(planKey);
});

afterEach(() => world[Symbol.asyncDispose]());

const isPlan = ({ then: [first] }: RequestTo<'txn'>): boolean =>
  first?.kind === 'put' && toText(first.key) === planKey;
const planVersion = async (): Promise<number> => Number((await world.store.get(planKey)).kvs[0]?.version);
const shares = (...workers: Worker[]): number[] => workers.map(({ owned }) => owned.length);

/** Counts the plain reads of the plan. Every attempt to plan starts with one. */
const attemptsOf = (workers: readonly Worker[]): number =>
  workers
    .flatMap(({ client }) => world.calls(client))
    .filter((call) => call.method === 'get' && toText(call.request.range.key) === planKey).length;

/** Starts the members of a group. The first is the planner. */
async function start(members = 4, shards = 12) {
  const planner = await world.client({ sessionTtlMs, keepAlive: 'thread' });
  const workers = [new Worker(planner, { shards })];
  await world.advance(50);
  while (workers.length < members) workers.push(new Worker(await world.client({ sessionTtlMs }), { shards }));
  await world.advance(1_000);
  return workers as [Worker, Worker, Worker, Worker, ...Worker[]];
}

it.each<[string, (client: Conclave) => void]>([
  ['is stalled', (client) => world.stall(client)],
  ['is denied', (client) => world.deny(client, 'conclave/')],
  ['has an outdated password', (client) => world.rotatePassword(client)],
])('the shards of departed members move while the planner %s', async (_, disable) => {
  const [planner, leaving, crashing, survivor] = await start();
  disable(planner.client);

  await world.run(leaving.stop());
  await world.advance(backupMs);
  expect(shares(crashing, survivor)).toEqual([4, 4]);
  world.crash(crashing.client);
  await world.advance(sessionTtlMs + 500 + backupMs);
  expect(shares(survivor)).toEqual([6]);
  world.crash(planner.client);
});

it('a resumed planner keeps its shards, undoes no plan, and plans the next change', async () => {
  const [planner, first, second, survivor] = await start();
  planner.abortReasons.length = 0;
  world.stall(planner.client);
  for (const leaving of [first, second]) {
    await world.run(leaving.stop());
    await world.advance(backupMs);
  }
  const version = await planVersion();

  world.resume(planner.client);
  await world.advance(backupMs);

  expect(await planVersion()).toBe(version);
  expect(shares(planner, survivor)).toEqual([6, 6]);
  expect(planner.abortReasons).toEqual([]);
  await world.run(survivor.stop());
  await world.advance(200);
  expect(shares(planner)).toEqual([12]);
});

it("a backup's delayed plan has no effect once the planner is deposed", async () => {
  const [planner, leaving, backup] = await start(3);
  const version = await planVersion();
  world.stall(planner.client);
  world.delayRequest(backup.client, { method: 'txn', where: isPlan, ms: 5_000, isSilent: true });
  await world.run(leaving.stop());
  await world.advance(backupMs);

  world.stall(backup.client);
  await leaving.client.forceRelease('election', 'g/shards', { reason: 'stalled' });
  await world.advance(6_000);

  expect(await planVersion()).toBe(version);
  world.mend();
});

it('backups do not plan beside a healthy planner, even if the members keep changing', async () => {
  const [, ...backups] = await start();
  const attempts = attemptsOf(backups);
  const client = await world.client();
  for (let i = 0; i < 40; i++) {
    const visitor = new Worker(client, { shards: 12 });
    await world.advance(110);
    await world.run(visitor.stop());
  }
  await world.advance(2 * backupMs);
  expect(attemptsOf(backups)).toBe(attempts);
});

it('backups leave a new shard count to the planner', async () => {
  const [old] = await start(1, 2);
  old.honorsSignal = false;
  void old.stop();
  await world.advance(100);
  const workers = await start();
  const attempts = attemptsOf(workers);
  await world.advance(2 * backupMs);
  expect(attemptsOf(workers)).toBe(attempts);
  old.release();
});

it('few of 100 members try to plan for a stalled planner, and one succeeds', async () => {
  const [planner, leaving, ...backups] = await start(100, 100);
  const [version, attempts] = [await planVersion(), attemptsOf(backups)];
  for (const { client } of backups) world.lagWatches(client, 20);
  world.stall(planner.client);
  await world.run(leaving.stop());
  await world.advance(backupMs);
  expect(await planVersion()).toBe(version + 1);
  expect(attemptsOf(backups) - attempts).toBeLessThanOrEqual(3);
  world.resume(planner.client);
});
