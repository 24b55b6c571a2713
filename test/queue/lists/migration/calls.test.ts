// What the calls of this version do with a queue of format 1, and with the old processes that still use it.
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type Conclave, prefix, type Queue, toText } from '../../../../src/index.js';
import { World } from '../../../../src/testing/index.js';
import { outcome } from '../../../lock/observe.js';
import { puts } from '../../requests.js';
import { leftoverKeys } from '../../stored.js';
import { OldQueue } from './old-queue.js';

let world: World;
let client: Conclave;
let queue: Queue;
let old: OldQueue;
let warnings: string[];
const onWarning = (event: unknown) => void warnings.push((event as { message: string }).message);

beforeEach(async () => {
  world = await World.open({ trace: false });
  client = await world.client();
  queue = client.queue('q');
  old = new OldQueue(world);
  warnings = [];
  subscribe('conclave:warning', onWarning);
});

afterEach(async () => {
  unsubscribe('conclave:warning', onWarning);
  await world[Symbol.asyncDispose]();
});

const namesOldWorker = expect.stringMatching(/format of Conclave 0\.5.*"old worker"/) as string;
const day = 86_400_000;

/** Starts an old process, which has a ticket for maintenance. */
async function oldProcess(state: 'idle worker' | 'producer'): Promise<AsyncDisposable & { lease: bigint }> {
  const { id: lease } = await world.store.lease.grant({ ttlSeconds: 86_400 });
  old.addKeeper(lease);
  if (state === 'idle worker') old.addIdleWorker(lease);
  return { lease, [Symbol.asyncDispose]: () => world.store.lease.revoke(lease).then(noop, noop) };
}

function noop(): void {}

async function stored(start = ''): Promise<Record<string, bigint>> {
  const { kvs } = await world.store.get(prefix(old.prefix + start));
  return Object.fromEntries(kvs.map((kv) => [toText(kv.key).slice(old.prefix.length), kv.modRevision]));
}

async function formatKeys(): Promise<string[]> {
  return Object.keys(await stored('format/'));
}

async function drain(options = {}): Promise<unknown[]> {
  const values: unknown[] = [];
  const working = client
    .queue('q', options)
    .work(({ value }) => void values.push(value), { untilEmpty: true });
  await world.run(working, { limitMs: 2 * day });
  return values;
}

/** The calls that need the conversion, and what each returns for a queue with the ready job "a". */
const calls: [string, () => Promise<unknown>, unknown][] = [
  ['get', () => queue.get('a'), expect.objectContaining({ state: 'ready', value: 1 })],
  ['cancel', () => queue.cancel('a'), 'waiting'],
  ['change', () => queue.change('a', { priority: 3 }), true],
  [
    'replace',
    () => queue.enqueue(2, { id: 'a', replace: true }),
    { id: 'a', created: false, reason: 'waiting' },
  ],
  ['forceRelease', () => queue.forceRelease('a'), false],
  ['inspect', () => queue.inspect(), expect.objectContaining({ ready: 1 })],
  ['jobs', () => queue.jobs().then(({ jobs }) => jobs.map(({ id }) => id)), ['a']],
  ['clear', () => queue.clear(), 1],
  ['pause', () => queue.pause(), undefined],
  ['resume', () => queue.resume(), undefined],
  ['setLimits', () => queue.setLimits({ group: 'g', concurrency: 2 }), undefined],
  ['limits', () => queue.limits(), {}],
];

describe.each(calls)('%s', (name, call, result) => {
  it('rejects and changes no job beside an old worker, and converts the queue once that is gone', async () => {
    old.enqueue([{ id: 'a', value: 1 }]);
    await using worker = await oldProcess('idle worker');
    const before = await stored();

    await expect(world.run(call())).rejects.toMatchObject({
      name: 'UnavailableError',
      code: 'UNAVAILABLE',
      message: namesOldWorker,
    });
    expect(await stored()).toMatchObject(before);
    expect(await formatKeys()).toEqual([]);

    await worker[Symbol.asyncDispose]();
    expect(await world.run(call())).toEqual(result);
    expect(await formatKeys()).toEqual(['format/2']);
  });

  it('rejects on a queue of a later format', async () => {
    await queue.enqueue(1, { id: 'a' });
    await world.store.put(`${old.prefix}format/3`, '{"v":3}');
    const before = await stored();
    await expect(world.run(call())).rejects.toMatchObject({ code: 'CONFLICT' });
    expect(await stored(), name).toEqual(before);
  });
});

it('an enqueue and a worker reject on a queue of a later format, even if they have used it before', async () => {
  await queue.enqueue(1);
  await world.store.put(`${old.prefix}format/3`, '{"v":3}');
  const before = await stored('job/');
  const newer = { code: 'CONFLICT', message: expect.stringContaining('newer version') as string };
  await expect(world.run(queue.enqueue(2))).rejects.toMatchObject(newer);
  await expect(world.run(queue.receive())).rejects.toMatchObject(newer);
  expect(await stored('job/')).toEqual(before);
});

it('reads store nothing for a queue that does not exist, and its first worker seals it in one write', async () => {
  await Promise.all([queue.get('a'), queue.inspect(), queue.jobs(), queue.limits(), queue.clear()]);
  expect(await stored()).toEqual({});

  await world.run(outcome(queue.receive({ timeoutMs: 0 })));
  const keys = await stored();
  const seal = ['format/2', 'floor/ready/0', 'floor/ready/9', 'keepers/sealed', 'workers/limits'];
  expect(new Set(seal.map((key) => keys[key]))).toEqual(new Set([expect.any(BigInt)]));
});

describe('beside an old worker', () => {
  it('a producer uses its own jobs, which run in order with the old ones', async () => {
    old.enqueue([{ value: 'old 1' }]);
    {
      await using _ = await oldProcess('idle worker');
      await queue.enqueue('new 1');
      expect(await queue.cancel((await queue.enqueue('canceled')).id)).toBe('waiting');
      old.enqueue([{ id: 'taken', value: 'old 2' }]);
      expect(await queue.enqueue('duplicate', { id: 'taken' })).toMatchObject({ created: false });
      await queue.enqueueFlow([
        { id: 'a', value: 'new 2' },
        { id: 'b', value: 'new 3', after: ['a'] },
      ]);
      await world.advance(60_000);
      expect(await formatKeys()).toEqual([]);
    }
    expect(await drain()).toEqual(['old 1', 'new 1', 'old 2', 'new 2', 'new 3']);
    expect(await leftoverKeys(world)).toEqual([]);
  });

  it.each([false, true])(
    'a worker warns once, does not poll, and starts as soon as the old process exits (untilEmpty: %s)',
    async (untilEmpty) => {
      old.enqueue([{ value: 1 }]);
      await using worker = await oldProcess('idle worker');
      const started: unknown[] = [];
      const errors: unknown[] = [];
      void queue.work(({ value }) => void started.push(value), {
        concurrency: 10,
        untilEmpty,
        onError: (e) => errors.push(e),
      });
      await world.advance(60_000);
      const sent = () => world.calls(client).filter(({ method }) => method !== 'keepAlive').length;
      const before = sent();
      await world.advance(60_000);
      expect(sent() - before).toBeLessThanOrEqual(10);
      expect([started, errors, warnings]).toEqual([[], [], [namesOldWorker]]);

      await worker[Symbol.asyncDispose]();
      await world.advance(10);
      expect(started).toEqual([1]);
    },
  );

  it('a worker starts if the old worker stops while its process remains', async () => {
    old.enqueue([{ value: 1 }]);
    await using _ = await oldProcess('idle worker');
    const receiving = queue.receive();
    await world.advance(600_000);
    await world.store.remove(prefix(`${old.prefix}workers/t/`));
    expect(await world.run(receiving, { limitMs: 1_100 })).toMatchObject({ value: 1 });
  });

  it.each([0, 5_000])('a receive with a timeout of %i ms names it', async (timeoutMs) => {
    old.enqueue([{ value: 1 }]);
    await using _ = await oldProcess('idle worker');
    for (let i = 0; i < 2; i++)
      await expect(world.run(queue.receive({ timeoutMs }), { limitMs: timeoutMs + 1 })).rejects.toMatchObject(
        {
          code: 'WAIT_TIMEOUT',
          message: namesOldWorker,
        },
      );
    expect(warnings).toHaveLength(1);
  });

  it('waitFor reports a job that it completes without an outcome', async () => {
    const [id = ''] = old.enqueue([{ value: 1 }]);
    await using worker = await oldProcess('producer');
    const waiting = queue.waitFor(id);
    old.claim([id], worker.lease);
    await world.advance(1_000);
    old.complete([id]);
    expect(await world.run(waiting)).toEqual({ state: 'completed' });
  });

  it.each([{}, { id: 'a' }])('the stream of %o waits, and then reports only real events', async (options) => {
    old.enqueue([{ id: 'a', value: 1 }]);
    old.claim(['a']);
    old.retry(['a'], world.wallNow() + 60_000);
    const kinds: string[] = [];
    const read = async (): Promise<void> => {
      for await (const { kind } of 'id' in options ? queue.events({ id: 'a' }) : queue.events())
        if (kinds.push(kind) === 3) return;
    };
    await using worker = await oldProcess('idle worker');
    const reading = read();
    await world.advance(30_000);
    expect([kinds, warnings]).toEqual([[], [namesOldWorker]]);
    await worker[Symbol.asyncDispose]();
    await Promise.all([drain(), reading]);
    expect(kinds).toEqual(['id' in options ? 'state' : 'watching', 'started', 'completed']);
  });
});

it('a stream that converts a queue itself reports none of that', async () => {
  await world.store.put(`${old.prefix}workers/paused`, '{"v":1}');
  const ids = old.enqueue([{ value: 1 }, { value: 2 }]);
  old.claim(ids);
  old.retry(ids.slice(1), world.wallNow() + day);
  const stream = queue.events();
  expect((await world.run(stream.next())).value).toMatchObject({ kind: 'watching' });
  await queue.enqueue(3, { id: 'new' });
  expect((await world.run(stream.next())).value).toMatchObject({ id: 'new' });
  await stream.return();
});

describe('an old process without a job or an idle ticket', () => {
  it('counts as a worker if it claims a job within a second', async () => {
    const ids = old.enqueue([{ value: 1 }, { value: 2 }]);
    await using worker = await oldProcess('producer');
    const inspecting = outcome(queue.inspect());
    await world.advance(900);
    old.claim(ids.slice(0, 1), worker.lease);
    await world.store.remove(prefix(`${old.prefix}active/`));
    expect(await world.run(inspecting)).toMatchObject({ message: namesOldWorker });
    expect(await formatKeys()).toEqual([]);
  });

  it.each([
    ['with receipts', []],
    ['without receipts', ['conclave/did/']],
  ])('otherwise loses its ticket for maintenance to a worker %s', async (_, denied) => {
    old.enqueue([{ value: 1 }]);
    await using __ = await oldProcess('producer');
    for (const start of denied) world.deny(client, start);
    expect(await world.run(queue.receive(), { limitMs: 1_100 })).toMatchObject({ value: 1 });
    expect(Object.keys(await stored('keepers/'))).toEqual(['keepers/sealed']);
  });
});

describe('after the seal', () => {
  /** Runs an action of an old process while a transaction of the conversion is in flight. */
  async function during(area: string, act: () => void): Promise<void> {
    const fault = world.delayRequest(client, {
      method: 'txn',
      where: (txn) => puts(txn, area),
      ms: 100,
      isSilent: true,
    });
    for (let i = 0; i < 1_000 && !fault.hasFired; i++) await world.advance(10);
    expect(fault.hasFired).toBe(true);
    act();
  }

  it('no job starts while an old claim that was in flight lasts', async () => {
    const ids = old.enqueue([1, 2].map((value) => ({ value, group: 'g' })));
    const { id: lease } = await world.store.lease.grant({ ttlSeconds: 3_600 });
    const sealing = during('/format/1', () => old.claim(ids.slice(0, 1), lease));
    const started: unknown[] = [];
    void queue.work(({ value, attempt }) => void started.push([value, attempt]));
    await sealing;
    await world.advance(60_000);
    expect([started, await formatKeys(), warnings]).toEqual([[], ['format/1'], [namesOldWorker]]);

    await world.store.lease.revoke(lease);
    await world.advance(60_000);
    expect(started).toEqual([
      [1, 2],
      [2, 1],
    ]);
  });

  it('a job that an old producer delays is converted at its new key', async () => {
    const now = world.wallNow();
    const ids = old.enqueue([1, 2, 3].map((value) => ({ value, runAt: now + 60_000 })));
    const moving = during('/live/delayed/', () => old.retry(ids.slice(2), now + 30_000));
    const inspecting = queue.inspect();
    await moving;
    expect(await world.run(inspecting)).toMatchObject({ delayed: 3, ready: 0 });
    expect(await drain()).toEqual([3, 1, 2]);
  });
});

describe('a converted job', () => {
  it('stores its outcome even without an id or a result, which an old waitFor needs', async () => {
    const [id = ''] = old.enqueue([{ value: 'old' }]);
    await queue.enqueue('new');
    await (await world.run(queue.receive())).retry({ delayMs: 10 });
    await drain();
    expect(Object.keys(await stored('result/'))).toEqual([`result/${id}`]);
    expect(await leftoverKeys(world)).toEqual([]);
  });

  it('leads an old process to the record of a newer version, and so does a job that was held', async () => {
    old.enqueue([
      { id: 'a', value: 1, hasDependents: true },
      { id: 'b', value: 2, after: ['a'] },
    ]);
    const read = async (key: string): Promise<string> => toText((await world.store.get(key)).kvs[0]!.value);
    for (const id of ['a', 'b']) {
      const delivery = await world.run(queue.receive());
      expect([delivery.id, await read(await read(`${old.prefix}place/${id}`))]).toEqual([id, '{"v":2}']);
      await delivery.ack();
    }
    expect(await leftoverKeys(world)).toEqual([]);
  });

  it.each([
    ['yields the slot of its group to a higher priority', false, ['urgent', 'plain', 'first', 'second']],
    ['keeps the slot if it has started', true, ['plain', 'first', 'urgent', 'second']],
  ])('%s', async (_, hasStarted, order) => {
    old.enqueue([{ value: 'plain' }]);
    const [first = ''] = old.enqueue(['first', 'second'].map((value) => ({ value, group: 'g' })));
    if (hasStarted) for (const step of ['claim', 'release'] as const) old[step]([first]);
    await queue.enqueue('urgent', { group: 'g', priority: 9 });
    expect(await drain()).toEqual(order);
  });
});

describe('the conversion', () => {
  it.each(['format/1x', 'format/readme'])('ignores the key %s of another application', async (key) => {
    await world.store.put(old.prefix + key, 'text');
    old.enqueue([{ value: 1 }]);
    await queue.enqueue(2);
    expect(await drain()).toEqual([1, 2]);
  });

  it('is repeated without the format key, for a job that got past a damaged seal', async () => {
    await queue.enqueue(1);
    expect(await drain()).toEqual([1]);
    await world.advance(120_000);
    await world.store.remove(`${old.prefix}floor/ready/0`);
    old.enqueue([{ value: 2 }]);
    await world.store.remove(`${old.prefix}format/2`);
    expect(await drain()).toEqual([2]);
    expect(await formatKeys()).toEqual(['format/2']);
  });

  it('continues after a call has timed out, which names it', async () => {
    const [id = ''] = old.enqueue(Array.from({ length: 1_000 }, (_, value) => ({ value }))).slice(-1);
    world.latency(client, { requestMs: 100, replyMs: 100 });
    const message = expect.stringMatching(/conversion.*Retry later/) as string;
    expect(await world.run(Promise.all([queue.cancel(id), queue.pause()].map(outcome)))).toMatchObject([
      { code: 'UNAVAILABLE', message },
      { code: 'UNAVAILABLE', message },
    ]);
    await world.advance(60_000);
    expect(await formatKeys()).toEqual(['format/2']);
  });

  it('divides held records that do not fit in one request', async () => {
    const after = Array.from({ length: 1_000 }, (_, i) => `${i}`.padStart(40, '0'));
    old.enqueue([{ id: 'first', value: 0 }]);
    for (let i = 0; i < 40; i++) old.enqueue([{ id: `held ${i}`, value: i, after }]);
    expect(await world.run(queue.inspect())).toMatchObject({ held: 40, ready: 1 });
  });

  it('works with a low --max-txn-ops', async () => {
    const values = Array.from({ length: 100 }, (_, i) => i);
    old.claim(old.enqueue(values.map((value) => ({ value }))).slice(0, 30));
    world.engine.maxTxnOps = 32;
    expect(await world.run(queue.inspect())).toMatchObject({ ready: 70 });
    expect(new Set(await drain())).toEqual(new Set(values));
  });

  it('finishes if distant processes keep taking over from each other', async () => {
    old.enqueue([{ id: 'a', value: 1 }]);
    const next = {
      value: 2,
      priority: 0,
      attempts: 1,
      backoff: { minMs: 0, maxMs: 0 },
      enqueuedAt: 0,
      isNamed: true,
    };
    await world.store.put(`${old.prefix}held/a`, JSON.stringify({ v: 1, failures: 0, crashes: 0, next }));
    const clients = await Promise.all([0, 1, 2].map(() => world.client()));
    for (const each of clients) world.latency(each, { requestMs: 150, replyMs: 150 });
    const states = await world.run(Promise.all(clients.map((each) => each.queue('q').inspect())), {
      limitMs: 30_000,
    });
    expect(states).toMatchObject(clients.map(() => ({ ready: 1, held: 1 })));
  });

  it('adds the old limits to those that this version stored first', async () => {
    const rate = { max: 5, perMs: 1_000 };
    await queue.setLimits({ rate, concurrency: 9 });
    await world.store.put(`${old.prefix}workers/limits`, '{"v":1,"concurrency":2}');
    expect(await world.run(queue.limits())).toEqual({ rate, concurrency: 2 });
  });

  it('explains that etcd is over quota, and a worker resumes it once there is space', async () => {
    old.enqueue([{ value: 1 }]);
    await client.mutex('opens the session').run(noop);
    world.engine.noSpace = true;
    await expect(world.run(queue.clear())).rejects.toMatchObject({
      code: 'UNAVAILABLE',
      message: expect.stringMatching(/format of Conclave 0\.5.*(space|quota)/) as string,
    });
    const receiving = queue.receive();
    await world.advance(60_000);
    world.engine.noSpace = false;
    expect(await world.run(receiving)).toMatchObject({ value: 1 });
  });
});
