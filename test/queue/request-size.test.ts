import { expect, it } from 'vitest';
import { World } from '../../src/testing/index.js';

const text = (length: number): string => 'x'.repeat(length);

it.each([
  ['40 jobs of 20 kB in 40 groups', 40, 20_000, 1],
  ['one grouped job of the largest size', 1, 899_000, 1],
  ['large jobs', 4, 450_000, 1],
  ['jobs with the longest names', 80, 22_000, 500],
])(
  '%s fit in their requests, together or as concurrent calls #request-size',
  async (_name, count, size, nameLength) => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    const name = (n: number): string => text(nameLength) + String(n);
    const jobs = Array.from({ length: count }, (_, n) => ({
      id: name(n),
      group: name(n),
      value: text(size),
    }));
    const [together, concurrent] = [client.queue(name(0)), client.queue(name(1))];

    await together.enqueueAll(jobs);
    await Promise.all([
      ...jobs.map(({ value, ...options }) => concurrent.enqueue(value, options)),
      concurrent.enqueue(0),
    ]);

    expect(await together.inspect()).toMatchObject({ ready: count });
    expect(await concurrent.inspect()).toMatchObject({ ready: count + 1 });
  },
);

it('a step that would leave no room for the dead letter is rejected #step-budget', async () => {
  await using world = await World.open({ trace: false });
  const queue = (await world.client()).queue('q');
  await queue.enqueue(text(700_000), { id: 'big' });
  const delivery = await queue.receive();
  await delivery.step('fits', () => text(799_000));

  await expect(delivery.step('too much', () => text(2_000))).rejects.toThrow(/"too much".*1500000/);

  await delivery.fail(new Error('\0'.repeat(10_000)));
  expect(await queue.deadLetters.retryAll()).toBe(1);
  expect(await (await queue.receive()).step('fits', () => '')).toHaveLength(799_000);
});

it('a job that an older release filled with steps is dead-lettered without them #dead-letter-fits', async () => {
  await using world = await World.open({ trace: false });
  const queue = (await world.client()).queue('q');
  await queue.enqueue('value', { id: 'big' });
  const key = 'conclave/queue/q/job/big';
  const body = JSON.parse(Buffer.from((await world.store.get(key)).kvs[0]!.value).toString()) as object;
  await world.store.put(key, JSON.stringify({ ...body, steps: { huge: { result: text(1_572_300) } } }));

  await (await queue.receive()).fail('no room');

  expect(await queue.deadLetters.get('big')).toMatchObject({ value: 'value', error: 'no room' });
});

it('a settlement that etcd rejects gives up the claim, so that the job is recovered #claim-not-leaked', async () => {
  await using world = await World.open({ trace: false });
  const queue = (await world.client()).queue('q', { maxCrashes: 2 });
  await queue.enqueue('value', { id: 'big' });
  const key = 'conclave/queue/q/job/big';
  const body = JSON.parse(Buffer.from((await world.store.get(key)).kvs[0]!.value).toString()) as object;
  await world.store.put(key, JSON.stringify({ ...body, value: text(1_572_300) }));

  await expect((await queue.receive()).fail('no room')).rejects.toThrow(/large/);

  expect(await world.run(queue.receive())).toMatchObject({ id: 'big', attempt: 2 });
});
