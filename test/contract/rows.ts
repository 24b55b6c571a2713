import { toText } from '../../src/base/bytes.js';
import { AlreadyExistsError } from '../../src/base/errors.js';
import type { Conclave } from '../../src/client/conclave.js';
import type { Hold } from '../../src/core/hold/hold.js';
import type { Queue } from '../../src/queue/queue.js';
import { prefix } from '../../src/store/model/operations.js';
import { type NotApplicable, type Register, type Row, row, type Turn } from './row.js';

const unorderedTickets: NotApplicable = {
  notApplicable: 'It stores only tickets, and guarantees.md allows concurrent acquisitions to be reordered.',
};
const noSignal: NotApplicable = { notApplicable: 'No method that writes accepts a signal.' };
const interchangeableParties: NotApplicable = {
  notApplicable: 'Every call is a party of its own, and no call overwrites another.',
};
/** A consumer also stays a candidate for maintenance until its client closes. */
const jobKeys =
  /\/queue\/x\/((job|ready|place|floor|result|keepers|maintainers|record|live|format)\/|workers\/limits$)/;

/** Every public primitive. A primitive with several ways of use has several rows. */
export const rows: readonly Row[] = [
  row({
    name: 'mutex',
    create: (client) => client.mutex('x'),
    use: (mutex, { work, signal }) => mutex.run(work, { signal }),
    register: (client) => {
      let last = 0;
      return { write: (value) => client.mutex('x').run(() => (last = value)), stored: async () => last };
    },
  }),
  row({
    name: 'rwLock',
    create: (client) => client.rwLock('x'),
    use: (lock, { id, work, signal }) => (id % 2 === 0 ? lock.write : lock.read).run(work, { signal }),
    register: unorderedTickets,
  }),
  row({
    name: 'semaphore',
    create: (client) => client.semaphore('x', { limit: 3 }),
    use: (semaphore, { work, signal }) => semaphore.run(work, { permits: 2, signal }),
    register: (client) => ({
      write: (limit) => client.semaphore('x').resize(limit),
      stored: async () => (await client.semaphore('x').inspect()).limit,
    }),
    persistentKeys: /\/limit$/,
  }),
  row({
    name: 'multiLock',
    create: (client) => client.multiLock(['x', 'y']),
    use: (lock, { work, signal }) => lock.run(work, { signal }),
    register: unorderedTickets,
  }),
  row({
    name: 'election',
    create: (client) => client.election('x'),
    use: async (election, { id, work, signal }) => {
      // etcd reorders concurrent requests, so a single such candidate could arrive first and make no other yield.
      const priority = id % 4 === 2 ? 1 : 0;
      await using leadership = await election.campaign('starting', { signal, priority });
      await work(leadership);
      await leadership.proclaim('ready');
    },
    register: async (client) => {
      const leadership = await client.election('x').campaign('0');
      return {
        write: (value) => leadership.proclaim(String(value)),
        stored: async () => Number((await client.election('x').leader())?.value),
        local: () => Number(leadership.value),
        endsWithSession: true,
      };
    },
  }),
  row({
    name: 'election.lead',
    create: (client) => client.election('x'),
    use: (election, turn) => untilWorked(turn, (work, signal) => election.lead(work, { signal })),
    register: { notApplicable: 'The callback receives a leadership, which the row "election" covers.' },
  }),
  row({
    name: 'gate',
    create: (client) => client.gate('x'),
    use: async (gate, { work, signal }) => {
      try {
        await gate.close({ whileAlive: true });
      } catch (error) {
        if (error instanceof AlreadyExistsError) return gate.wait({ signal });
        throw error;
      }
      await work();
      await gate.open();
    },
    register: (client) => ({
      write: (value) => (value === 1 ? client.gate('x').open() : client.gate('x').close()),
      stored: async () => 1 + (await client.store.get(`${client.namespace}/gate/x`)).count,
    }),
  }),
  row({
    name: 'doubleBarrier',
    create: (client, parties) => client.doubleBarrier('x', { parties }),
    use: (barrier, { work, signal }) => barrier.run(() => work(), { signal }),
    register: interchangeableParties,
    isAllOrNone: true,
  }),
  row({
    name: 'cyclicBarrier',
    create: (client, parties) => client.cyclicBarrier('x', { parties }),
    use: (barrier, { work, signal }) => barrier.wait({ signal }).then(() => work()),
    register: interchangeableParties,
    isAllOrNone: true,
  }),
  row({
    name: 'latch',
    create: (client, count) => client.latch('x', { count }),
    use: (latch, { signal }) => latch.arrive().then(() => latch.wait({ signal })),
    register: (client) => {
      const latch = client.latch('x', { count: 2 });
      return {
        write: (value) => (value === 1 ? latch.arrive('a') : latch.reset()),
        stored: () => latch.remaining(),
      };
    },
    persistentKeys: /\/latch\//,
    input: /\/arrived\//,
  }),
  row({
    name: 'once',
    create: (client) => ({ once: client.once.bind(client), reset: client.resetOnce.bind(client) }),
    use: async ({ once, reset }, { work, signal }) => {
      await once('x', work, { signal });
      await reset('x', { signal });
    },
    call: ({ once }, { work, signal }) => once('x', work, { signal }),
    register: { notApplicable: 'The first result is kept, so no call overwrites another.' },
    persistentKeys: /\/once\/x$/,
  }),
  row({
    name: 'group',
    create: (client) => client.group('x'),
    use: async (group, { work, signal }) => {
      await using member = await group.join('starting', { signal });
      await work();
      await member.update('ready', { signal });
    },
    register: async (client) => {
      const member = await client.group('x').join('0');
      return {
        write: (value) => member.update(String(value)),
        stored: async () => Number((await client.group('x').members()).members[0]?.value),
      };
    },
  }),
  row({
    name: 'shards',
    create: (client) => client.group('x').shards(1),
    use: (shards, turn) =>
      untilWorked(turn, (work, signal) => shards.run((_shard, hold) => work(hold), { signal })),
    register: { notApplicable: 'Callers write nothing: the planner derives the plan from the members.' },
    persistentKeys: /\/shards\/x$/,
  }),
  row({
    name: 'config',
    create: (client) => client.config<number>('x', { fallback: 0 }),
    use: async (created, { work, signal }) => {
      await using config = created;
      await config.ready({ signal });
      await config.update((value) => value + 1, { signal });
      await work();
      await config.update((value) => value + 1, { signal });
    },
    call: (config, { id }) => config.set(id, { force: true }),
    register: async (client) => {
      const config = client.config<number>('x', { fallback: 0 });
      await config.ready();
      return {
        write: (value) => config.set(value, { force: true }),
        stored: () => numberAt(client, config.key),
        local: () => config.current,
      };
    },
    persistentKeys: /\/config\//,
  }),
  row({
    name: 'settings',
    create: (client) => client.settings<number>('x'),
    use: async (created, { id, work, signal }) => {
      await using settings = created;
      await settings.ready({ signal });
      await settings.set(`s${id}`, 1, { force: true });
      await work();
      await settings.update(`s${id}`, () => 2, { signal });
    },
    call: (settings, { id }) => settings.set(`s${id}`, 1, { force: true }),
    register: async (client) => {
      const settings = client.settings<number>('x');
      await settings.ready();
      return {
        write: (value) => settings.set('s', value, { force: true }),
        stored: () => numberAt(client, `${settings.prefix}s`),
        local: () => settings.current.get('s'),
      };
    },
    persistentKeys: /\/config\//,
  }),
  row({
    name: 'counter',
    create: (client) => client.counter('x'),
    use: (counter, { work }) => around(work, () => counter.add()),
    register: (client) => ({
      write: (value) => client.counter('x').set(value),
      stored: async () => Number((await client.counter('x').get()).value),
    }),
    abort: noSignal,
    persistentKeys: /\/counter\//,
  }),
  row({
    name: 'ids',
    create: (client) => client.ids('x', { block: 10 }),
    use: (ids, { work }) => around(work, () => ids.nextMany(6)),
    register: { notApplicable: 'Callers write no value, and ids are only guaranteed to be unique.' },
    abort: noSignal,
    persistentKeys: /\/ids\//,
  }),
  row({
    name: 'rateLimiter',
    create: (client) => client.rateLimiter('x', { max: 1_000, perMs: 600_000 }),
    use: (limiter, { work, signal }) => around(work, () => limiter.take({ signal })),
    register: { notApplicable: 'Callers write no value, and tokens are interchangeable.' },
    persistentKeys: /\/rate\//,
  }),
  row({
    name: 'queue',
    create: (client) => client.queue<number>('x'),
    use: runJob,
    register: (client) => ({
      write: (value) => client.queue<number>('x').enqueue(value, { id: 'job', replace: true }),
      stored: async () => (await client.queue<number>('x').jobs()).jobs[0]?.value,
    }),
    persistentKeys: jobKeys,
  }),
  row({
    name: 'queue.work',
    create: (client) => client.queue<number>('x'),
    use: async (queue, turn) => {
      await queue.enqueue(turn.id);
      await untilWorked(turn, (work, signal) => queue.work(work, { signal }));
    },
    register: (client) => ({
      write: (value) => (value === 1 ? client.queue('x').resume() : client.queue('x').pause()),
      stored: async () => ((await client.queue('x').inspect()).isPaused ? 2 : 1),
    }),
    batching: {
      notApplicable:
        'A call starts a long-lived worker, which batches its own claims. The row "queue" covers calls per job.',
    },
    persistentKeys: jobKeys,
    input: /\/(job|active|run|offer|live\/ready\/\d)\/[^/]+$/,
  }),
  row({
    name: 'queue with keepRecent',
    create: (client) => client.queue<number>('x', { keepRecent: 1 }),
    use: async (queue, turn) => {
      await runJob(queue, turn);
      await queue.recent({ signal: turn.signal });
      await queue.clearFinished();
    },
    call: runJob,
    register: { notApplicable: 'Each finish has its own record, so no call overwrites another.' },
    persistentKeys: new RegExp(`${jobKeys.source}|/recent/`),
  }),
  row({
    name: 'queue({ path })',
    create: (client) => client.queue(goPlace(client)),
    use: async (queue, { work, signal }) => {
      await queue.enqueue('item');
      await work();
      await queue.dequeue({ signal });
    },
    register: (client) => newestItem(client, (item) => client.queue(goPlace(client)).enqueue(item)),
    persistentKeys: /\/go\//,
    input: /\/go\//,
  }),
  row({
    name: 'queue({ path }, { prioritized })',
    create: (client) => client.queue(goPlace(client), { prioritized: true }),
    use: async (queue, { work, signal }) => {
      await queue.enqueue('item', 1);
      await work();
      await queue.dequeue({ signal });
    },
    register: (client) =>
      newestItem(client, (item) => client.queue(goPlace(client), { prioritized: true }).enqueue(item, 1)),
    persistentKeys: /\/go\//,
    input: /\/go\//,
  }),
  row({
    name: 'atomically',
    create: (client) => ({ atomically: client.atomically.bind(client), start: `${client.namespace}/data/` }),
    use: ({ atomically, start }, { id, work, signal }) =>
      around(work, () =>
        atomically(
          async (txn) => txn.put(`${start}${id}`, (await txn.get(`${start}${id}`)) ? 'again' : 'first'),
          { signal },
        ),
      ),
    register: { notApplicable: 'guarantees.md states that competing transactions commit in any order.' },
    persistentKeys: /\/data\//,
  }),
];

async function runJob(queue: Queue<number>, { id, work, signal }: Turn): Promise<void> {
  await queue.enqueue(id);
  await using delivery = await queue.receive({ signal });
  await work(delivery);
  await delivery.ack();
}

/** Runs a loop such as `lead` until its callback has done the work once without losing its hold. */
async function untilWorked(
  { work, signal }: Turn,
  loop: (callback: (hold: Hold) => Promise<void>, signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const done = new AbortController();
  const callback = async (hold: Hold): Promise<void> => {
    await work(hold);
    if (!hold.signal.aborted) done.abort();
  };
  await loop(callback, AbortSignal.any([signal, done.signal]));
}

async function around(work: () => Promise<void>, call: () => Promise<unknown>): Promise<void> {
  await call();
  await work();
  await call();
}

async function numberAt({ store }: Conclave, key: string): Promise<number> {
  return Number(toText((await store.get(key)).kvs[0]!.value));
}

function goPlace({ namespace }: Conclave): { path: string } {
  return { path: `${namespace}/go` };
}

function newestItem(client: Conclave, enqueue: (item: string) => Promise<void>): Register {
  return {
    write: (value) => enqueue(String(value)),
    stored: async () => {
      const { kvs } = await client.store.get(prefix(goPlace(client).path), { sort: ['create', 'descend'] });
      return Number(toText(kvs[0]!.value));
    },
  };
}
