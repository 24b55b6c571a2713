import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { Primitives } from '../../src/client/primitives.js';
import { World } from '../../src/testing/world.js';
import { methods } from './calls.js';
import { rows } from './rows.js';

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
