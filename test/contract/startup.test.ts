import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { Conclave } from '../../src/client/conclave.js';
import { Primitives } from '../../src/client/primitives.js';
import { Random } from '../../src/testing/random.js';
import { World } from '../../src/testing/world.js';
import { asyncMethods } from './async-methods.js';
import { type Outcome, pending, type Startup, startups } from './startups.js';

type Version = 1 | 2;

interface Deploy {
  /** The version of a replica that has run and exited before. @default none */
  readonly before?: Version | undefined;
  /** How much later the new replica starts. It starts first if this is negative. */
  readonly gapMs: number;
  readonly seed?: number;
}

const seeds = [1, 2, 3, 4, 5, 6];
/** Longer than any startup takes. */
const settleMs = 600;

async function deploy(startup: Startup, { before, gapMs, seed }: Deploy): Promise<Outcome> {
  await using world = await World.open({ seed, trace: false });
  world.allowKeys('conclave/');
  const reports: string[] = [];
  const clients: { close(options: { drainTimeoutMs: number }): Promise<void> }[] = [];
  const results = new Map<Version, unknown>();
  const start = (version: Version): void => {
    const peer = world.peer();
    const client = Conclave.over(peer.transport, { runtime: peer.runtime });
    world.latency(peer, { requestMs: [1, 9], replyMs: [1, 9] });
    clients.push(client);
    results.set(version, pending);
    startup.start(client, { version, report: (event) => reports.push(event) }).then(
      (result) => results.set(version, result),
      (error: unknown) => results.set(version, String(error).replace(/ \(closed by .*/, '')),
    );
  };
  const closeAll = (): Promise<unknown> =>
    world.run(Promise.all(clients.splice(0).map((client) => client.close({ drainTimeoutMs: 100 }))));

  if (before) {
    start(before);
    await world.advance(settleMs);
    await closeAll();
    await world.advance(settleMs);
    reports.length = 0;
  }
  start(gapMs < 0 ? 2 : 1);
  await world.advance(Math.abs(gapMs));
  start(gapMs < 0 ? 1 : 2);
  await world.advance(settleMs);
  const state = startup.state ? await startup.state(await world.client(), reports) : reports.toSorted();
  const outcome = [results.get(1), results.get(2), state] as const;
  await closeAll();
  return outcome;
}

/** Returns the outcomes of concurrent startups that neither order of sequential startups has. */
async function anomalies(startup: Startup): Promise<string[]> {
  const found: string[] = [];
  const textOf = async (plan: Deploy): Promise<string> =>
    JSON.stringify(await deploy(startup, plan), (_, value: unknown) =>
      typeof value === 'bigint' ? `${value}n` : value,
    );
  for (const before of [undefined, 1] as const) {
    const sequential = [];
    for (const gapMs of [settleMs, -settleMs]) sequential.push(await textOf({ before, gapMs }));
    for (const seed of seeds) {
      const plan = { before, seed, gapMs: Math.round((new Random(seed).next() - 0.5) * 8 * seed) };
      const outcome = await textOf(plan);
      if (!sequential.includes(outcome))
        found.push(`${JSON.stringify(plan)} gave ${outcome}, not ${sequential.join(' or ')}`);
    }
  }
  return found;
}

describe('an old and a new replica that start together', () => {
  it.each(startups.map((each) => [each.name, each] as const))(
    'behave as in some order: %s',
    async (_, startup) => {
      const expected = startup.inOrder.map((each): unknown =>
        each instanceof RegExp ? expect.stringMatching(each) : each,
      );

      expect(await deploy(startup, { gapMs: settleMs })).toEqual(expected);
      expect(await anomalies(startup)).toEqual([]);
    },
  );
});

const exempt: Readonly<Record<string, RegExp>> = {
  'It only reads.':
    /\.(get|inspect|health|remaining|leader|candidates|members|schedules|limits|groupLimits|jobs|recent|waitFor|queues)$|^(Gate\.wait|LiveSettings\.ready)$/,
  'It sends one request, whose outcome etcd defines.':
    /^(Store|Leases|Auth|Users|Roles|Cluster|Maintenance)\./,
  'It acts on something that only its caller has.':
    /^(Hold|ReadHold|WriteHold|Delivery|Membership|BarrierEntry)\.|^Leadership\.(resign|transferTo)$|^Live\w+\.close$|^Conclave\.(withSession|shutdown|close)$/,
  'It deletes or repairs on demand, and declares nothing.':
    /^DeadLetters\.|\.(requestRelease|forceRelease|unreserve|reset|resetOnce|clear|clearFinished|delete|cancel|change)$|^Gate\.open$/,
  'It is a variant of a listed method, with the same stored settings.':
    /^(Lock\.tryRun|Semaphore\.(tryAcquire|tryRun)|DoubleBarrier\.run|RateLimiter\.tryTake|Ids\.nextMany|Queue\.(receive|workBatches))$/,
  'It only calls listed methods.': /^(CronOnce|Locked|OnLeader|Processor)$/,
  'It stores no settings on which two versions could disagree.':
    /^Recipe\w*Queue\.|^(runCoordinator|InjectConclave|currentHold|devServer|createUi|contextOf|instrument)$/,
};

it('lists every factory, asynchronous method and integration, or exempts it with a reason', () => {
  const api = readFileSync('test/project/public-api.txt', 'utf8');
  const all = new Set([
    ...Object.getOwnPropertyNames(Primitives.prototype)
      .filter((name) => name !== 'constructor')
      .map((name) => `Primitives.${name}`),
    ...asyncMethods(),
    ...(/^== conclave\/[^]*^== not exported/m.exec(api)![0].match(/(?<=^function )\w+/gm) ?? []),
  ]);
  const covered = new Set(startups.flatMap(({ covers }) => covers));
  const isExempt = (name: string): boolean => Object.values(exempt).some((pattern) => pattern.test(name));

  expect([...all].filter((name) => covered.has(name) === isExempt(name))).toEqual([]);
  expect([...covered].filter((name) => !all.has(name))).toEqual([]);
  for (const { covers, start } of startups)
    for (const name of covers) expect(start.toString()).toContain(`.${name.split('.').at(-1)}(`);
});
