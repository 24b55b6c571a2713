import { getEventListeners } from 'node:events';
import { describe, expect, it } from 'vitest';
import {
  type AbortOptions,
  type Conclave,
  OutcomeUnknownError,
  prefix,
  type Queue,
  UnavailableError,
} from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { outcome } from '../lock/observe.js';
import { completeNext, completeAll } from './pair.js';
import { isClaim, isEnqueue } from './requests.js';

const reason = new Error('the request was closed');

function abortable(message: unknown = reason): { readonly signal: AbortSignal; readonly abort: () => void } {
  const controller = new AbortController();
  return { signal: controller.signal, abort: () => controller.abort(message) };
}

type Call = (queue: Queue, options: AbortOptions, client: Conclave) => Promise<unknown>;

const calls: Record<string, Call> = {
  enqueue: (queue, options) => queue.enqueue(1, options),
  replace: (queue, options) => queue.enqueue(1, { id: 'waiting', replace: true, ...options }),
  enqueueAll: (queue, options) =>
    queue.enqueueAll(
      Array.from({ length: 41 }, (_, id) => ({ id, value: id })),
      options,
    ),
  enqueueFlow: (queue, options) => queue.enqueueFlow([{ id: 'a', value: 1 }], options),
  schedule: (queue, options) => queue.schedule('new', { everyMs: 1e9 }, 1, options),
  scheduleAll: (queue, options) =>
    queue.scheduleAll('app', [{ name: 'new', when: { everyMs: 1e9 } }], options),
  unschedule: (queue, options) => queue.unschedule('old', options),
  pause: (queue, options) => queue.pause(options),
  'timed pause': (queue, options) => queue.pause({ group: 'a', forMs: 1e6, ...options }),
  setLimits: (queue, options) => queue.setLimits({ group: 'a', concurrency: 2, ...options }),
  limits: (queue, options) => queue.limits(options),
  groupLimits: (queue, options) => queue.groupLimits(options),
  resume: (_, options, client) => client.queue('paused').resume(options),
  change: (queue, options) => queue.change('waiting', { value: 2 }, options),
  cancel: (queue, options) => queue.cancel('waiting', options),
  clear: (queue, options) => queue.clear(options),
  forceRelease: (queue, options) => queue.forceRelease('running', options),
  retry: (queue, options) => queue.deadLetters.retry('dead', options),
  retryAll: (queue, options) => queue.deadLetters.retryAll(options),
  drop: (queue, options) => queue.deadLetters.drop('dead', options),
  dropAll: (queue, options) => queue.deadLetters.dropAll(options),
  get: (queue, options) => queue.get('waiting', options),
  jobs: (queue, options) => queue.jobs(options),
  inspect: (queue, options) => queue.inspect(options),
  schedules: (queue, options) => queue.schedules(options),
  'deadLetters.get': (queue, options) => queue.deadLetters.get('dead', options),
  'deadLetters.list': (queue, options) => queue.deadLetters.list(options).next(),
  'recipe enqueue': (_, options, client) => client.queue({ path: '/go' }).enqueue('a', options),
  'priority recipe enqueue': (_, options, client) =>
    client.queue({ path: '/go' }, { prioritized: true }).enqueue('a', 1, options),
};

/** Stores a job in each state and a schedule. */
async function fill(world: World): Promise<void> {
  world.allowKeys('/go');
  world.allowKeys('__/go');
  const owner = await world.client();
  const queue = owner.queue('q');
  await queue.enqueueAll(['dead', 'running', 'waiting'].map((id) => ({ id, value: 0 })));
  await (await queue.receive()).fail('broken');
  await queue.receive();
  await queue.scheduleAll('app', [{ name: 'old', when: { everyMs: 1e9 } }]);
  await owner.queue('paused').pause();
  await world.advance(10);
}

async function stored(world: World): Promise<string> {
  const ranges = await Promise.all(['conclave/queue/', '/go'].map((each) => world.store.get(prefix(each))));
  const kvs = ranges.flatMap(({ kvs }) => kvs);
  return kvs.map(({ key, modRevision }) => `${Buffer.from(key).toString()} ${modRevision}`).join('\n');
}

describe.each(Object.entries(calls))('%s with a signal', (_, call) => {
  it('sends nothing if the signal has already aborted', async () => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    const sent = world.calls(client).length;

    expect(await outcome(call(client.queue('q'), { signal: AbortSignal.abort(reason) }, client))).toBe(
      reason,
    );

    await world.advance(100);
    expect(world.calls(client)).toHaveLength(sent);
  });

  it('leaves no listener on the signal', async () => {
    await using world = await World.open({ trace: false });
    await fill(world);
    const client = await world.client();
    const { signal } = abortable();

    await world.run(Promise.all([0, 1].map(() => call(client.queue('q'), { signal }, client))));

    expect(getEventListeners(signal, 'abort')).toEqual([]);
  });

  it('rejects with the reason only if it changed nothing', async () => {
    let aborted = 0;
    for (let abortAt = 0, isSettled = false; !isSettled; abortAt += 10) {
      await using world = await World.open({ trace: false });
      await fill(world);
      const client = await world.client();
      world.latency(client, { requestMs: 5, replyMs: 5 });
      const before = await stored(world);
      const { signal, abort } = abortable();

      const calling = outcome(call(client.queue('q'), { signal }, client));
      void calling.then(() => (isSettled = !signal.aborted));
      if (abortAt > 0) await world.advance(abortAt - 3);
      abort();
      const result = await world.run(calling);
      await world.advance(500);

      if (result === reason) {
        aborted++;
        expect(await stored(world)).toBe(before);
      } else if (result instanceof Error) expect(result).toBeInstanceOf(OutcomeUnknownError);
      world.latency(client, {});
    }
    expect(aborted).toBeGreaterThan(0);
  });
});

describe('an aborted enqueue', () => {
  it('is omitted from a transaction that waits for a session, and the others are not', async () => {
    await using world = await World.open({ trace: false });
    await (await world.client()).queue('q').enqueue(0); // the first transaction on a new queue is always rebuilt
    const client = await world.client();
    const queue = client.queue('q');
    const { signal, abort } = abortable();
    world.latency(client, { requestMs: 10 });

    const all = Promise.all([queue.enqueue(1), outcome(queue.enqueue(2, { signal })), queue.enqueue(3)]);
    await world.advance(5);
    abort();

    expect(await world.run(all)).toMatchObject([{ created: true }, reason, { created: true }]);
    world.latency(client, {});
    expect(await world.run(completeAll(queue, 3))).toEqual([0, 1, 3]);
  });

  it('has an unknown outcome while its transaction is in flight, which still serves the others', async () => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    const queue = client.queue('q');
    await queue.enqueue(0);
    const { signal, abort } = abortable();
    world.delayReply(client, { method: 'txn', where: isEnqueue, ms: 500 });

    const [aborted, other] = [outcome(queue.enqueue(1, { signal })), queue.enqueue(2)];
    await world.advance(5);
    abort();

    expect(await aborted).toMatchObject({ code: 'OUTCOME_UNKNOWN', cause: reason });
    expect(await world.run(other)).toMatchObject({ created: true });
    expect(await completeAll(queue, 3)).toEqual([0, 1, 2]);
  });

  it('has an unknown outcome after the first of its transactions, and sends no more', async () => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    const queue = client.queue('q', { maxSize: 1_000 });
    await queue.enqueue(0);
    const { signal, abort } = abortable();
    world.latency(client, { requestMs: 10 });

    const enqueueing = outcome(queue.enqueueAll(Array(41).fill({ value: 1 }), { signal }));
    await world.advance(25); // during the read that precedes the second transaction
    abort();

    expect(await enqueueing).toBeInstanceOf(OutcomeUnknownError);
    expect(await enqueueing).toHaveProperty('enqueued.39.created', true);
    await world.advance(100);
    world.latency(client, {});
    expect(await queue.inspect()).toMatchObject({ ready: 41 });
  });

  it.each([
    ['earlier', 0],
    ['later', 1],
  ])('does not take the place of another replacement if it is the %s one', async (_, at) => {
    await using world = await World.open({ trace: false });
    const queue = (await world.client()).queue('q');
    const { signal, abort } = abortable();

    const replacing = [0, 1].map((i) =>
      outcome(
        queue.enqueue(i === at ? 'aborted' : 'kept', {
          id: 'a',
          replace: true,
          ...(i === at && { signal }),
        }),
      ),
    );
    abort();

    const results = await world.run(Promise.all(replacing));
    expect(results[at]).toBe(reason);
    expect(results[1 - at]).toEqual({ id: 'a', created: true });
    expect(await completeAll(queue, 1)).toEqual(['kept']);
  });
});

describe('an abort', () => {
  it('rejects a call that waits for an earlier one, and fails no later one, whatever its reason', async () => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    const queue = client.queue('q');
    await queue.enqueue(0, { id: 'a' });
    const reason = new UnavailableError('of another call');
    const { signal, abort } = abortable(reason);
    world.latency(client, { requestMs: 10 });

    const first = queue.change('a', { value: 1 });
    const aborted = outcome(queue.change('a', { value: 2 }, { signal }));
    const last = queue.change('a', { priority: 1 });
    await world.advance(1);
    abort();

    expect(await aborted).toBe(reason);
    expect(await world.run(Promise.all([first, last]))).toEqual([true, true]);
    world.latency(client, {});
    expect(await queue.get('a')).toMatchObject({ value: 1, priority: 1 });
  });

  it('of a receive that does not wait returns the claimed job without using an attempt', async () => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    const queue = client.queue('q');
    await queue.enqueue(0);
    const { signal, abort } = abortable();
    world.delayReply(client, { method: 'txn', where: isClaim, ms: 500 });

    const receiving = outcome(queue.receive({ timeoutMs: 0, signal }));
    await world.advance(5);
    expect((await world.run(queue.inspect())).running).toHaveLength(1);
    abort();

    expect(await world.run(receiving)).toBe(reason);
    expect(await world.run(completeNext((await world.client()).queue('q')))).toMatchObject({ attempt: 1 });
  });
});
