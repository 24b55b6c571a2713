import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { Conclave, Queue } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';

/** A name that resembles an id itself. */
const name = 'a/b\n@2020-01-01T00:00:00.000Z';
const occurrence = { schedule: name, scheduledAt: new Date('2023-11-14T22:14:00.000Z') };
const id = `${name}@2023-11-14T22:14:00.000Z`;

let world: World;
let client: Conclave;
let queue: Queue;

beforeEach(async () => {
  world = await World.open({ trace: false });
  client = await world.client();
  queue = client.queue('q');
});

afterEach(() => world[Symbol.asyncDispose]());

function expectUnscheduled(job: object | undefined): void {
  expect(job).toMatchObject({ id });
  expect(job).not.toHaveProperty('schedule');
  expect(job).not.toHaveProperty('scheduledAt');
}

describe.each([undefined, 'g'])('a scheduled job in the group %s', (group) => {
  beforeEach(async () => {
    await queue.schedule(name, '14 * * * *', null, { group });
    await world.advance(50_000);
  });

  it('has its schedule and occurrence in every attempt, also after a change and a dead letter', async () => {
    expect(await queue.get(id)).toMatchObject(occurrence);
    expect((await queue.jobs({ state: 'waiting' })).jobs).toMatchObject([occurrence]);
    await queue.change(id, { value: 'changed', priority: 1 });

    const first = await world.run(queue.receive());
    await first.step('step', () => 1);
    await first.retry({ delayMs: 1_000 });
    const second = await world.run(queue.receive());
    await second.fail(new Error('no'));
    expect(await queue.get(id, { details: true })).toMatchObject({ state: 'dead', ...occurrence });
    expect(await Array.fromAsync(queue.deadLetters.list())).toMatchObject([occurrence]);
    await queue.unschedule(name);
    await queue.deadLetters.retry(id);
    const third = await world.run(queue.receive());

    expect([first, second, third]).toMatchObject([occurrence, occurrence, occurrence]);
  });

  it('has them in a handler and in a batch handler', async () => {
    const seen: object[] = [];

    await world.run(queue.work((job) => void seen.push(job), { untilEmpty: true }));
    await world.advance(3_600_000);
    await world.run(queue.workBatches((jobs) => void seen.push(...jobs), { untilEmpty: true }));

    expect(seen).toMatchObject([occurrence, { schedule: name, scheduledAt: new Date('2023-11-14T23:14Z') }]);
  });

  it('does not pass them on to a job that replaces it', async () => {
    await queue.enqueue('other', { id, replace: true });

    expectUnscheduled(await world.run(queue.receive()));
  });
});

it('each missed occurrence has its own time', async () => {
  await queue.schedule('s', '* * * * *', null, { catchUp: 'all' });
  await client.close();
  await world.advance(120_000);
  queue = (await world.client()).queue('q');

  expect([await world.run(queue.receive()), await world.run(queue.receive())]).toMatchObject([
    { scheduledAt: new Date('2023-11-14T22:14Z') },
    { scheduledAt: new Date('2023-11-14T22:15Z') },
  ]);
});

it('a job whose caller chose the id of an occurrence is not scheduled', async () => {
  await queue.schedule(name, '14 * * * *');
  await queue.enqueue(null, { id });
  await world.advance(50_000);

  expectUnscheduled(await queue.get(id));
  expectUnscheduled(await world.run(queue.receive()));
});
