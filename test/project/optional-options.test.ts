import * as ts from 'typescript/ast';
import { expect, it } from 'vitest';
import { type Conclave, put } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { nodesIn } from './compiler.js';
import { membersOf, publicFunctions, publicTypes } from './public-types.js';

/** Types that applications pass back as they received them, or implement. They are not options. */
const data = new Set([
  ...['GetOp', 'KeyRange', 'ValueIssue', 'JobType', 'TypedJobId', 'JobsByState', 'Calls'],
  ...[
    'InfersFrom',
    'Transport',
    'StandardSchema',
    'CustomTransportOptions',
    'FailedAttempt',
    'MemberStatus',
    'ScheduleOrigin',
    'StoreEvent',
  ],
]);

/** A missing tenant id must never select the whole queue, so `group: undefined` is a `TypeError`. */
const exceptions = ['GroupScope.group'];

/** Returns the optional properties in a type and in the types that it refers to, as `[owner, property]`. */
function optionsIn(
  owner: string,
  type: ts.Node,
  seen: Set<string>,
): [string, ts.PropertySignatureDeclaration][] {
  return nodesIn(type, ts.isFunctionLike).flatMap((node) => {
    if (ts.isPropertySignatureDeclaration(node)) return node.postfixToken ? [[owner, node]] : [];
    const name = ts.isIdentifier(node) ? node.text : '';
    const named = publicTypes.get(name);
    if (!named || ts.isClassDeclaration(named) || data.has(name) || seen.has(name)) return [];
    return optionsIn(name, named, seen.add(name));
  });
}

// `tsc --init` enables exactOptionalPropertyTypes, under which `password: process.env.X` needs this.
it('every optional option accepts undefined', () => {
  const seen = new Set<string>();
  const signatures = [
    ...publicFunctions.map((each) => [each.name!.text, each] as const),
    ...[...publicTypes].flatMap(([name, type]) => membersOf(type).map((each) => [name, each] as const)),
  ];
  const options = signatures.flatMap(([owner, each]) =>
    ts.isFunctionLike(each) ? each.parameters.flatMap((parameter) => optionsIn(owner, parameter, seen)) : [],
  );
  const strict = options
    .filter(([, { type }]) => !/(^|\| )undefined$|^unknown$/.test(type!.getText()))
    .map(([owner, { name }]) => `${owner}.${name.getText()}`);

  expect(options.length).toBeGreaterThan(200);
  expect(strict).toEqual(exceptions);
});

const nothing = (): void => {};
const first = async (stream: AsyncGenerator): Promise<unknown> => {
  for await (const item of stream) return item;
  return undefined;
};

async function withJob(client: Conclave) {
  const queue = client.queue('a');
  await queue.enqueue(1, { id: 'a' });
  return queue;
}

/** Each call puts its required options last. */
const calls: Record<string, (client: Conclave, options: object, signal: AbortSignal) => Promise<unknown>> = {
  mutex: (c, o) => c.mutex('a', o).run(nothing),
  'mutex.run': (c, o) => c.mutex('a').run(nothing, o),
  rwLock: (c, o) => c.rwLock('a', o).write.run(nothing),
  multiLock: (c, o) => c.multiLock(['a', 'b'], o).run(nothing),
  semaphore: (c, o) => c.semaphore('a', { ...o, limit: 1 }).run(nothing),
  'semaphore.run': (c, o) => c.semaphore('a', { limit: 1 }).run(nothing, o),
  campaign: async (c, o) => (await c.election('a').campaign('me', o)).release(),
  lead: (c, o, signal) => c.election('a').lead(nothing, { ...o, signal }),
  'gate.close': (c, o) => c.gate('a').close(o),
  'barrier.wait': (c, o) => c.cyclicBarrier('a', { parties: 1 }).wait(o),
  ids: (c, o) => c.ids('a', o).next(),
  take: (c, o) => c.rateLimiter('a', { max: 1, perMs: 1_000 }).take(o),
  'config.set': (c, o) => c.config('a').set(1, o),
  config: (c, o) => c.config('a', o).ready(),
  settings: (c, o) => c.settings('a', o as never).set('b', 1),
  join: (c, o) => c.group('a').join('me', o),
  atomically: (c, o) => c.atomically((txn) => txn.put('a', 'b'), o),
  'store.put': (c, o) => c.store.put('a', 'b', o),
  'store.get': (c, o) => c.store.get('a', o),
  'store.remove': (c, o) => c.store.remove('a', o),
  'store.txn': (c, o) => c.store.txn({ ...o, then: [put('a', 'b')] }),
  'store.watch': (c, o) => first(c.store.watch('a', o)),
  queue: (c, o) => c.queue('a', o).enqueue(1),
  backoff: (c, backoff) => c.queue('a', { backoff }).enqueue(1),
  enqueue: (c, o) => c.queue('a').enqueue(1, o),
  enqueueFlow: (c, o) => c.queue('a').enqueueFlow([{ ...o, id: 'a', value: 1 }]),
  schedule: (c, o) => c.queue('a').schedule('a', { everyMs: 1_000 }, 1, o),
  timing: (c, o) => c.queue('a').schedule('a', { ...o, everyMs: 1_000 }, 1),
  work: async (c, o, signal) => (await withJob(c)).work(nothing, { ...o, signal }),
  workBatches: async (c, o, signal) => (await withJob(c)).workBatches(nothing, { ...o, signal }),
  ack: async (c, o) => (await (await withJob(c)).receive()).ack(1, o),
  retry: async (c, o) => (await (await withJob(c)).receive()).retry(o),
  postpone: async (c, o) => (await (await withJob(c)).receive()).postpone({ ...o, delayMs: 0 }),
  change: async (c, o) => (await withJob(c)).change('a', { ...o, delayMs: 1 }),
  jobs: async (c, o) => (await withJob(c)).jobs(o),
  recent: (c, o) => c.queue('a').recent(o),
  clearFinished: (c, o) => c.queue('a').clearFinished(o),
  limits: (c, o) => c.queue('a').limits(o),
  clear: async (c, o) => (await withJob(c)).clear({ ...o, group: 'a' }),
  pause: (c, o) => c.queue('a').pause({ ...o, group: 'a' }),
  setLimits: (c, o) => c.queue('a').setLimits({ ...o, group: 'a', concurrency: 1 }),
  health: (c, o) => c.health(o),
  forceRelease: (c, o) => c.forceRelease('mutex', 'a', o),
  requestRelease: (c, o) => c.requestRelease('mutex', 'a', o),
  shutdown: (c, o) => c.shutdown(o),
};

it.each(Object.entries(calls))('%s treats an undefined option like an omitted one', async (_, call) => {
  const run = async (options: object) => {
    await using world = await World.open({ seed: 1 });
    const client = await world.client();
    const stop = new AbortController();
    const outcome = (async () => call(client, options, stop.signal))().then(() => 'resolved', String);
    await world.advance(100);
    stop.abort();
    return { outcome: await world.run(outcome), requests: world.calls(client).map(({ request }) => request) };
  };
  const names = /valid options are ([\w, ]+)/.exec((await run({ unknown: 1 })).outcome)![1]!.split(', ');

  expect(await run(Object.fromEntries(names.map((name) => [name, undefined])))).toEqual(await run({}));
});
