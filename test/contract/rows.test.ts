import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { Primitives } from '../../src/client/primitives.js';
import { World } from '../../src/testing/world.js';
import { asyncMethods } from './async-methods.js';
import { methods } from './calls.js';
import { rows } from './rows.js';
import { writes } from './writes.js';

it('has a row for every factory method', async () => {
  await using world = await World.open();
  const client = await world.client();
  const used = new Set<string | symbol>(['constructor', 'queues']); // `queues` only lists names
  const recording = new Proxy(client, {
    get: (target, name): unknown => (used.add(name), Reflect.get(target, name)),
  });

  for (const row of rows) row.create(recording, 2);

  expect(Object.getOwnPropertyNames(Primitives.prototype).filter((name) => !used.has(name))).toEqual([]);
});

it('has a row for every class that a factory method returns', async () => {
  await using world = await World.open();
  const client = await world.client();
  const source = ['src/client/primitives.ts', 'src/shared-state/membership/group.ts']
    .map((file) => readFileSync(file, 'utf8'))
    .join('');
  const returned =
    source.match(/(?<=^ {2}(?!static)(?:[a-z].*)?\): )(?!Promise|AsyncGenerator|TypedQueue)[A-Z]\w+/gm) ?? [];

  const created = rows.map((row) => (row.create(client, 2) as object).constructor.name);

  expect(returned).toEqual(expect.arrayContaining(['Mutex', 'Shards', 'RecipePriorityQueue']));
  expect(returned.filter((name) => !created.includes(name))).toEqual([]);
});

it('calls a method of every row in an outage', () => {
  expect(rows.filter((row) => !methods.some(({ name }) => name.startsWith(`${row.name}: `)))).toEqual([]);
});

it('duplicates the requests of every public method that writes', () => {
  const exempt = [
    /^(Store|Leases|Auth|Users|Roles|Cluster|Maintenance)\./, // direct calls report only the last request
    /\.(get|inspect|health|ready|remaining|leader|candidates|members|schedules|limits|groupLimits|jobs|recent|waitFor)$/,
    /^((Gate|CountDownLatch)\.wait|Live(Value|Settings)\.close)$/,
    // These wait or run a callback. The participants of rows.ts run them, or the code behind them, with duplicates.
    /^(Lock|Semaphore|Shards|DoubleBarrier)\.(run|tryRun)$|^Election\.(campaign|lead)$|^Queue\.(receive|work|workBatches)$/,
    /^(DoubleBarrier\.enter|BarrierEntry\.leave|CyclicBarrier\.wait|RateLimiter\.take|Group\.join)$/,
    /^Membership\.(update|leave)$|^Primitives\.(once|resetOnce)$|^Conclave\.(withSession|shutdown|close)$/,
  ];
  const all = asyncMethods();
  const isCovered = (method: string): boolean =>
    writes.some(({ name }) => new RegExp(`\\b${method.replace('.', '\\b.*:.*\\b')}\\b`).test(name));

  expect(all).toEqual(expect.arrayContaining(['Queue.enqueue', 'Conclave.withSession', 'Primitives.once']));
  expect(all.filter((method) => !isCovered(method) && !exempt.some((each) => each.test(method)))).toEqual([]);
});
