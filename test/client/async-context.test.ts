import { AsyncLocalStorage, createHook } from 'node:async_hooks';
import { describe, expect, it } from 'vitest';
import type { Conclave } from '../../src/index.js';
import { World } from '../../src/testing/index.js';

const tenant = new AsyncLocalStorage<string>();
type Call = (client: Conclave, options: { signal: AbortSignal }) => Promise<unknown>;

const calls: Record<string, Call> = {
  'lease extensions': (client) =>
    Promise.all(['x', 'y', 'z'].map((name) => client.mutex(name).run(() => {}))),
  'a counter': (client) => client.counter('c').add(1),
  'an ID': (client) => client.ids('i', { block: 1 }).next(),
  'a rate limiter': (client) => client.rateLimiter('r', { max: 1, perMs: 5_000 }).take(),
  settings: (client) => client.settings('s').ready(),
  'an enqueue': (client) => client.queue('q').enqueue(1),
  'a worker': (client, options) => client.queue('q').work(() => {}, options),
};

it.each(Object.entries(calls))(
  'nothing keeps running in the context of the first caller of %s',
  async (name, call) => {
    await using world = await World.open({ trace: false });
    world.allowKeys('conclave/');
    const client = await world.client(name === 'lease extensions' ? { keysPerLease: 1 } : {});
    world.latency(client, { requestMs: 20, replyMs: 20 });
    const [first, others] = [new AbortController(), new AbortController()];
    const repeat = async (): Promise<void> => {
      for (let i = 0; i < 60; i++) await call(client, { signal: others.signal });
    };
    void tenant.run('first', () => call(client, { signal: first.signal })).catch(() => {});
    for (let i = 0; i < 6; i++) {
      await world.advance(35);
      void repeat().catch(() => {});
    }
    await world.advance(1_000);
    first.abort();
    await world.advance(1_000);

    const origins = new Set<unknown>();
    const hook = createHook({
      init: () => {
        if (tenant.getStore()) origins.add(new Error('here').stack);
      },
    }).enable();
    world.compactUnderWatches(client);
    await world.advance(130_000);
    await world.run(client.close());
    hook.disable();

    expect([...origins].slice(0, 2)).toEqual([]);
  },
);

describe('a loss that one caller notices', () => {
  it.each(['session', 'force-release'])(
    'reaches the listeners of others without its context: %s',
    async (loss) => {
      await using world = await World.open();
      const seen: unknown[] = [];
      const record = (): void => void seen.push(tenant.getStore());
      const logger = { info() {}, warn() {}, error: record };
      const client = await world.client({ logger, ...(loss !== 'session' && { keepAlive: 'thread' }) });
      const [a, b] = [await client.mutex('a').acquire(), await client.mutex('b').acquire()];
      b.signal.addEventListener('abort', record);
      await world.advance(1_000);
      world.stall(client);
      if (loss !== 'session') await (await world.client()).forceRelease('mutex', 'b', { reason: 'stuck' });
      await world.advance(20_000);

      tenant.run('a', () => a.isHeld());
      const noticed = new Set(seen);
      world.resume(client);

      expect(noticed).toEqual(new Set([undefined]));
    },
  );
});

it('a callback keeps the context of its caller, whether that opens the session or waits', async () => {
  await using world = await World.open();
  const mutex = (await world.client()).mutex('m');

  const runs = ['a', 'b'].map((name) => tenant.run(name, () => mutex.run(() => tenant.getStore())));

  expect(await world.run(Promise.all(runs))).toEqual(['a', 'b']);
});
