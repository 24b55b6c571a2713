// Passes oversized input to the library, and prints what happens as JSON. It runs with a small heap, so a call that
// copies its input crashes it.
import { writeFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { compare, connect, put } from 'conclave';

/** The maximum of each row of the table of limits. */
const limits = JSON.parse(process.argv[2]);
const client = await connect({ endpoints: 'memory:', logger: { info() {}, warn() {}, error() {} } });
const queue = client.queue('q', { attempts: 2, backoff: { minMs: 1 } });
const hourly = { everyMs: 3_600_000 };
const anySchema = { '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } };

const names = (count) => Array.from({ length: count }, (_, i) => `n${i}`);
/** Takes no memory until it is read. */
const text = (length) => 'x'.repeat(length);
const doubled = (bytes) => (bytes <= 4 ? 0 : Array(2).fill(doubled(bytes / 2)));
/** Values that have about this many bytes of JSON. */
const shapes = [
  text,
  (bytes) => ({ file: Buffer.alloc(bytes / 2) }),
  (bytes) => new Uint8Array(Math.floor(bytes / 12)),
  (bytes) => Object.assign([], { [bytes / 5]: 0 }),
  (bytes) => ({ toJSON: () => Array(bytes / 1_000).fill(text(1_000)) }),
  doubled,
];

async function errorOf(call) {
  try {
    await call();
    return 'accepted';
  } catch (error) {
    return `${error.name}: ${error.message}`;
  }
}

/** Returns the error of each call, unless the call wrote to etcd. */
async function rejections(...calls) {
  const revision = async () => (await client.store.get('kept')).header.revision;
  const errors = [];
  for (const call of calls) {
    const before = await revision();
    const error = await errorOf(call);
    errors.push((await revision()) === before ? error : `wrote before ${error}`);
  }
  return errors;
}

function rejectionsOfShapes(bytes, ...uses) {
  return rejections(...uses.flatMap((use) => shapes.map((shape) => () => use(shape(bytes)))));
}

let queues = 0;
/** Runs one job in a new queue, and describes how it finished. */
async function outcomeOf(handler, method = 'work') {
  const own = client.queue(`q${queues++}`, { attempts: 2, backoff: { minMs: 1 } });
  await own.enqueue(null, { id: 'a' });
  const stop = new AbortController();
  const working = own[method](handler, { signal: stop.signal, onError: () => {} });
  const { state, result, isResultIncomplete, error } = await own.waitFor('a');
  stop.abort();
  await working;
  return `${state}: ${isResultIncomplete ? 'without its result' : (result ?? error)}`;
}

async function outcomesOf(...handlers) {
  const outcomes = [];
  for (const handler of handlers) outcomes.push(await outcomeOf(handler));
  return outcomes;
}

let modules = 0;
function inChild(body) {
  const url = pathToFileURL(`handler-${modules++}.mjs`);
  writeFileSync(url, `export default async () => { ${body} }`);
  return url;
}

const nameUses = (name) => [
  ...['mutex', 'rwLock', 'election', 'counter', 'ids', 'gate', 'group', 'config', 'queue'].map(
    (factory) => () => client[factory](name),
  ),
  ...['get', 'waitFor', 'cancel', 'unschedule'].map((method) => () => queue[method](name)),
  () => client.multiLock([name]),
  () => client.once(name, () => {}),
  () => client.cyclicBarrier(name, { parties: 2 }),
  () => client.cyclicBarrier('b', { parties: 2 }).wait({ id: name }),
  () => client.latch('l', { count: 2 }).arrive(name),
  () => client.group('g').join('', { id: name }),
  () => queue.schedule(name, hourly),
  () => queue.scheduleAll('set', [{ name, when: hourly }]),
  () => queue.enqueue(1, { id: name }),
  () => queue.enqueue(1, { group: name }),
  () => queue.enqueueFlow([{ id: name, value: 1 }]),
  () => queue.enqueueFlow([{ id: 'a', value: 1, after: [name] }]),
];

/** Each function gets 100 times the maximum of its row. */
const rows = {
  'name-bytes': (size) => rejections(...nameUses(text(size)), ...nameUses(text(400e6))),
  'once-name-bytes': (size) => rejections(() => client.once(text(size), () => {})),
  'multi-lock-names': (size) => rejections(() => client.multiLock(names(size))),
  'delayed-multi-lock-names': (size) =>
    rejections(() => client.multiLock(names(size), { lockDelayMs: 1_000 })),
  'barrier-parties': (parties) =>
    rejections(
      () => client.cyclicBarrier('b', { parties }),
      () => client.doubleBarrier('b', { parties }),
    ),
  'group-shards': (size) => rejections(() => client.group('g').shards(size).inspect()),
  'candidate-bytes': (size) => rejections(() => client.election('e').campaign(text(size))),
  'member-bytes': async (size) => [
    ...(await rejections(() => client.group('g').join(text(size)))),
    ...(await rejectionsOfShapes(size, (value) => client.group('g', { schema: anySchema }).join(value))),
  ],
  'job-bytes': async (size) => {
    const value = Buffer.alloc(size / 2);
    const jobs = [...names(300).map((id) => ({ id, value: 1 })), { id: 'last', value }];
    return [
      ...(await rejectionsOfShapes(size, (each) => queue.enqueue(each))),
      ...(await rejections(
        () => queue.enqueue(value, { id: 'kept', replace: true }),
        () => queue.change('kept', { value }),
        ...[jobs, jobs.slice(-2)].flatMap((list) => [
          () => queue.enqueueAll(list),
          () => queue.enqueueFlow(list),
        ]),
        () => client.config('kept').set(value, { force: true }),
        () => client.config('c', { fallback: value }),
      )),
    ];
  },
  'job-page': (limit) => rejections(() => queue.jobs({ limit })),
  'schedule-bytes': async (size) => [
    ...(await rejectionsOfShapes(size, (value) => queue.schedule('kept', hourly, value))),
    ...(await rejections(() =>
      queue.scheduleAll('set', [{ name: 's', when: hourly, value: doubled(size) }]),
    )),
  ],
  'cron-length': (size) =>
    rejections(...[size, 400e6].map((length) => () => queue.schedule('kept', text(length)))),
  'once-bytes': async (size) => {
    const errors = [];
    for (const [i, shape] of shapes.entries())
      for (const work of [() => shape(size), () => 'ran again'])
        errors.push(await errorOf(() => client.once(`o${i}`, work)));
    return errors;
  },
  'txn-operations': (size) =>
    rejections(() => client.store.txn({ then: names(size).map((key) => put(key, '')) })),
};

const file = Buffer.alloc(75e6);
const huge = text(400e6);
const others = {
  'session TTL': () => rejections(() => connect({ endpoints: 'memory:', sessionTtlMs: 2_000 / 100 })),
  comparisons: () =>
    rejections(() =>
      client.store.txn({
        if: names(12_800).map((key) => compare.version(key, '=', 0n)),
        then: [put('kept', '')],
      }),
    ),
  request: () =>
    rejections(
      ...[Buffer.alloc(150 * 2 ** 20), huge].flatMap((value) => [
        () => client.store.put('kept', value),
        () => client.store.txn({ then: [put('kept', value)] }),
        () => client.atomically((transaction) => transaction.put('kept', value)),
        () => client.store.get(value),
      ]),
      () => client.store.txn({ then: names(100).map((key) => put(key, Buffer.alloc(1.5 * 2 ** 20))) }),
      () => client.mutex({ path: huge }),
      () => queue.scheduleAll(huge, []),
      () => client.requestRelease('mutex', 'm', { reason: huge }),
    ),
  bulk: () => {
    const value = `€${text(890_000)}`; // two bytes per character on the heap
    const jobs = (/** @type {number} */ count) => [...Array(count).fill({ value }), { value, priority: 10 }];
    return rejections(
      () => queue.enqueueAll(jobs(330)),
      () => queue.enqueueAll(jobs(249)), // few enough to be prepared at once
    );
  },
  option: () =>
    rejections(
      () => queue.enqueue(1, { priority: huge }),
      () => queue.jobs({ state: huge }),
      () => queue.schedule('kept', { cron: '@daily', timeZone: huge }),
    ),
  // These come last, because their workers start maintenance, which writes in the background.
  result: () =>
    outcomesOf(
      ...shapes.map((shape) => () => shape(90e6)),
      (job) => job.ack(file),
      inChild('return Buffer.alloc(45e6)'),
    ),
  'result in a batch': async () => [await outcomeOf(([job]) => job.ack(file), 'workBatches')],
  progress: () => outcomesOf((job) => errorOf(() => job.progress(file))),
  step: () =>
    outcomesOf(async (job) => {
      if (job.attempt > 1) return errorOf(() => job.step('s', () => 'ran again'));
      if ((await job.step('s', () => file)) === file) throw new Error('retry');
      return 'changed';
    }),
  'step name': () => outcomesOf((job) => errorOf(() => job.step(huge, () => {}))),
  next: () => outcomesOf((job) => errorOf(() => job.ack(1, { next: queue.nextJob(file) }))),
  thrown: () =>
    outcomesOf(
      ...[
        huge,
        file,
        { file },
        doubled(90e6),
        new Error(huge),
        new Error('no', { cause: { huge } }),
        new Error('no', { cause: huge }),
      ].map((thrown) => () => Promise.reject(thrown)),
      inChild(
        `throw Object.assign(new Error('x'.repeat(400e6)), { rows: Array(1e6).fill('x'.repeat(1e3)) })`,
      ),
    ),
};

await client.store.put('kept', 'value');
{
  // A schedule starts maintenance, whose writes would be attributed to a rejected call.
  await using setup = await client.withSession();
  await setup.queue('q').enqueue('value', { id: 'kept' });
  await setup.queue('q').schedule('kept', hourly, 'value');
}
await client.config('kept').set('value', { force: true });

const outcomes = {};
for (const [id, use] of Object.entries(rows)) outcomes[id] = await use(100 * limits[id]);
for (const [id, use] of Object.entries(others)) outcomes[id] = await use();
await client.close();
console.log(JSON.stringify(outcomes));
