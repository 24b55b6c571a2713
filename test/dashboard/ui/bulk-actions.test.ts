import { afterEach, beforeEach, expect, it } from 'vitest';
import type { ActionReport } from '../../../src/dashboard/ui/action.js';
import { createUi, type Ui } from '../../../src/dashboard/ui/index.js';
import type { Conclave, Queue } from '../../../src/index.js';
import { type RequestTo, World } from '../../../src/testing/index.js';

const all = { thing: { namespace: 'conclave', kind: 'queue', name: 'mails' }, id: '*', scope: 'all' };
const dropAll = { do: 'drop', ...all };
const writes = {
  method: 'txn',
  where: ({ then }: RequestTo<'txn'>) =>
    JSON.stringify(then.map(({ kind }) => kind)).match(/remove|txn/) !== null,
} as const;

let world: World;
let admin: Conclave;
let queue: Queue;
let ui: Ui;
let audited: unknown[];

beforeEach(async () => {
  world = await World.open({ trace: false });
  admin = await world.client();
  queue = (await world.client()).queue('mails', { keepRecent: 100 });
  audited = [];
  ui = createUi(admin, { allowChanges: true, beforeChange: (action) => void audited.push(action) });
});

afterEach(async () => {
  await world.run(ui.close());
  await world[Symbol.asyncDispose]();
});

function post(route: string, action: object): Promise<Response> {
  const init = { method: 'POST', headers: { 'x-conclave': '1' }, body: JSON.stringify(action) };
  return world.run(ui.fetch(new Request(`http://localhost/${route}`, init)));
}

async function reportsOf(response: Response): Promise<ActionReport[]> {
  const text = await world.run(response.text(), { limitMs: 120_000 });
  return text.split('\n').flatMap((line) => (line === '' ? [] : (JSON.parse(line) as ActionReport)));
}

async function finish(count: number, outcome: 'completed' | 'dead', group?: string): Promise<void> {
  await world.run(
    queue.enqueueAll(Array.from({ length: count }, (_, value) => ({ value, attempts: 1, group }))),
  );
  for (let i = 0; i < count; i++) {
    const delivery = await world.run(queue.receive());
    await world.run(outcome === 'dead' ? delivery.fail('bounced') : delivery.ack('sent'));
  }
}

async function counted(action: object): Promise<object> {
  const { revision } = (await (await post('count', action)).json()) as { revision: string };
  return { ...action, revision };
}

async function deadCount(): Promise<number> {
  return (await world.run(queue.inspect())).dead;
}

it.each([
  [dropAll, 3, 0, 'Dropped 3 dead-letter jobs from queue mails.'],
  [{ ...dropAll, group: 'acme' }, 1, 0, 'Dropped 1 dead-letter job from group acme of queue mails.'],
  [{ do: 'retry', ...all }, 3, 0, 'Moved 3 dead-letter jobs back to queue mails.'],
  [{ do: 'cancel', ...all, group: 'acme' }, 1, 0, 'Deleted 1 waiting job from group acme of queue mails.'],
  [
    { ...dropAll, state: 'finished' },
    4,
    7,
    'Deleted 4 retained outcomes and 7 records of recent jobs from queue mails.',
  ],
])('applies %j only to the jobs that it counted', async (action, jobs, records, text) => {
  const addJobs = async (): Promise<void> => {
    await finish(1, 'dead', 'acme');
    await finish(2, 'dead');
    await finish(4, 'completed');
  };
  const addWaiting = (): Promise<unknown> =>
    world.run(queue.enqueueAll(['acme', 'globex'].map((group) => ({ value: 0, group, delayMs: 3_600_000 }))));
  await addJobs();
  await addWaiting();
  const { revision, ...counts } = (await (await post('count', action)).json()) as { revision: string };
  expect(counts).toEqual({ jobs, records });
  await addJobs();
  await addWaiting();

  expect((await reportsOf(await post('do', { ...action, revision }))).at(-1)).toEqual({ text });

  expect((await reportsOf(await post('do', { ...action, revision }))).at(-1)).toHaveProperty('error');
  expect(await (await post('count', action)).json()).toMatchObject({ jobs, records });
  expect(audited).toEqual([1, 2].map(() => ({ ...action, revision })));
});

it('reports progress while etcd does not respond, and the exact count after a stop', async () => {
  await finish(200, 'dead');
  const action = await counted(dropAll);
  world.dropReply(admin, { ...writes, nth: 2, isSilent: true });
  const response = await post('do', action);
  const reading = response.text();
  await world.advance(1_000);

  expect((await post('stop', { ...action, group: 'acme' })).status).toBe(409);
  expect((await post('stop', action)).status).toBe(204);

  const reports = await reportsOf(new Response(await world.run(reading, { limitMs: 120_000 })));
  const dropped = 200 - (await deadCount());
  expect(dropped).toBeLessThan(200);
  expect(reports.slice(1, 4)).toEqual([16, 16, 16].map((progress) => ({ progress })));
  expect(reports.at(-1)).toEqual({ text: `Stopped. Dropped ${dropped} dead-letter jobs from queue mails.` });
  expect((await post('stop', action)).status).toBe(409);
});

it('stops when the browser disconnects', async () => {
  await finish(100, 'dead');
  const action = await counted(dropAll);
  world.dropReply(admin, { ...writes, isSilent: true });
  const { body } = await post('do', action);
  await world.advance(1_000);

  await body!.cancel();

  await world.advance(60_000);
  expect(await deadCount()).toBe(84);
});

it('reports a lower bound if etcd stays unavailable after a write', async () => {
  await finish(100, 'dead');
  const action = await counted(dropAll);
  world.dropReply(admin, { ...writes, nth: 2, isSilent: true });
  const response = await post('do', action);
  await world.advance(1_000);
  world.partition(admin);

  const reports = await reportsOf(response);

  expect(reports.at(-1)).toEqual({
    error: expect.stringMatching(
      /^Did not finish\. Dropped at least 16 dead-letter jobs .* Cause: .*dropAll/,
    ) as string,
  });
  expect(await deadCount()).toBeLessThan(84);
  world.heal(admin);
});

it.each(['count', 'stop'])('guards %s like a change', async (route) => {
  expect((await post(route, { do: 'drop', thing: all.thing, id: 'one' })).status).toBe(400);
  expect((await post(route, { ...dropAll, thing: { ...all.thing, namespace: 'other' } })).status).toBe(403);
  await using readOnly = createUi(admin);
  const init = { method: 'POST', headers: { 'x-conclave': '1' }, body: JSON.stringify(dropAll) };
  expect((await readOnly.fetch(new Request(`http://localhost/${route}`, init))).status).toBe(403);
});
