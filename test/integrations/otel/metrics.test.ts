import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { root } from '../../project/program.js';
import { everyMetric } from './every-metric.js';
import { Observed } from './observed.js';

it('emits exactly the metrics and labels that the reference lists', async () => {
  const page = readFileSync(join(root, 'docs/reference/diagnostics.md'), 'utf8');
  const words = (cell = ''): string[] => cell.match(/[\w.*]+/g) ?? [];
  const documented = [...page.matchAll(/^\| (`(?:conclave|messaging)\..*?)\|(.*?)\|/gm)].flatMap(
    ([, names, labels]) =>
      words(names).flatMap((name) => [name, ...words(labels).map((label) => `${name} ${label}`)]),
  );
  const conventional = /^messaging\.(system|destination\.name|operation\.(name|type))$/;
  const emitted = (await everyMetric())
    .filter(({ count }) => count > 0)
    .flatMap(({ name, labels }) => [
      name,
      ...Object.keys(labels).map((label) => `${name} ${label.replace(conventional, 'messaging.*')}`),
    ]);
  expect(new Set(emitted)).toEqual(new Set(documented));
});

it('measures wait and hold durations in seconds, in one series for all lock names', async () => {
  await using seen = await Observed.open();
  const { world, client } = seen;
  await world.run(
    Promise.all(['a', 'a', 'b'].map((name) => client.mutex(name).run(() => world.sleep(client, 2_000)))),
  );
  expect(await seen.points('conclave.lock.wait.duration')).toMatchObject([{ count: 3, sum: 2 }]);
  expect(await seen.points('conclave.lock.hold.duration')).toMatchObject([{ count: 3, sum: 6 }]);
  expect((await seen.points('conclave.session.losses')).map(({ count }) => count)).toEqual([0, 0, 0]);
});

it('counts each job and distinguishes up to 50 error types', async () => {
  await using seen = await Observed.open();
  await seen.queue.enqueueAll(Array.from({ length: 60 }, (_, value) => ({ value, attempts: 1 })));
  await seen.work(({ id }) => Promise.reject(Object.assign(new Error(), { name: id })));
  expect(
    seen.spans('enqueue mails').map(({ attributes }) => attributes['messaging.batch.message_count']),
  ).toEqual([60]);
  expect(await seen.points('messaging.client.sent.messages')).toMatchObject([{ count: 60 }]);
  const consumed = await seen.points('messaging.client.consumed.messages');
  expect(consumed.slice(50)).toMatchObject([{ count: 10, labels: { 'error.type': '_OTHER' } }]);
});

it('uses up to maxQueues queue names in metric labels, and all names in span attributes', async () => {
  await using seen = await Observed.open({ maxQueues: 1 });
  for (const name of ['a', 'b', 'c', 'a']) await seen.client.queue(name).enqueue(1);
  const label = 'messaging.destination.name';
  const sent = await seen.points('messaging.client.sent.messages');
  expect(sent).toMatchObject([
    { labels: { [label]: 'a' }, count: 2 },
    { labels: { [label]: '_OTHER' }, count: 2 },
  ]);
  expect(seen.spans('enqueue').map(({ attributes }) => attributes[label])).toEqual(['b', 'c']);
});
