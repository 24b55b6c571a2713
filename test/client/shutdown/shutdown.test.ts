import { describe, expect, it, vi } from 'vitest';
import type { Conclave, Hold } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { collectWarnings } from '../../support/warnings.js';

/** A request that takes `ms`, and that fails like Node's own APIs if the signal aborts. */
async function request(world: World, client: Conclave, ms: number, signal: AbortSignal): Promise<void> {
  await world.sleep(client, ms, { signal }).catch(() => {
    throw Object.assign(new Error('aborted', { cause: signal.reason }), { name: 'AbortError' });
  });
}

interface Options {
  readonly signal?: AbortSignal;
  readonly drain?: boolean;
  readonly drainTimeoutMs?: number;
}
type Signals = Pick<Hold, 'signal' | 'stopping'>;
type Start = (
  client: Conclave,
  callback: (signals: Signals) => Promise<void>,
  options: Options,
) => Promise<void>;

const loops: Record<string, Start> = {
  work: async (client, callback, options) => {
    await client.queue('q').enqueue(1);
    return client.queue('q').work(callback, options);
  },
  'work with prefetch': async (client, callback, options) => {
    await client.queue('q').enqueue(1);
    return client.queue('q').work(callback, { ...options, prefetch: 4 });
  },
  workBatches: async (client, callback, options) => {
    await client.queue('q').enqueue(1);
    return client.queue('q').workBatches((_, batch) => callback(batch), options);
  },
  lead: (client, callback, options) => client.election('e').lead(callback, options),
  'shards.run': (client, callback, options) =>
    client
      .group('g')
      .shards(1)
      .run((_, hold) => callback(hold), options),
};

/** Starts a loop whose callback makes one request of `ms`, and waits until that request is in flight. */
async function midRequest(world: World, start: Start, ms: number, options: Options = {}) {
  const client = await world.client();
  const log: string[] = [];
  const callback = async ({ signal, stopping }: Signals) => {
    log.push('started');
    stopping.addEventListener('abort', () => log.push('stopping'));
    signal.addEventListener('abort', () => log.push('aborted'));
    await request(world, client, ms, signal);
    log.push('finished');
  };
  const outcome = start(client, callback, options).then(
    () => 'resolved',
    (error: unknown) => String(error),
  );
  while (log.length === 0) await world.advance(10);
  return { client, log, outcome };
}

const captureWarnings = () => vi.spyOn(process, 'emitWarning').mockReturnValue();

// shutdown.md: drain
describe.each(Object.entries(loops))('%s', (name, start) => {
  const isJob = name.startsWith('work');

  it(isJob ? 'finishes its job in a shutdown' : 'is aborted when a shutdown starts', async () => {
    await using world = await World.open();
    const { client, log, outcome } = await midRequest(world, start, 5_000);
    await world.run(client.shutdown());
    expect(log).toEqual(['started', 'stopping', isJob ? 'finished' : 'aborted']);
    expect(await outcome).toBe('resolved');
  });

  it('is aborted when a shutdown starts with drain: false', async () => {
    await using world = await World.open();
    const { client, log, outcome } = await midRequest(world, start, 5_000, { drain: false });
    await world.run(client.shutdown());
    expect(log).toEqual(['started', 'stopping', 'aborted']);
    expect(await outcome).toBe('resolved');
  });

  it.each(['signal', 'close', 'shutdown'] as const)(
    'finishes with drain: true when stopped by %s',
    async (by) => {
      await using world = await World.open();
      const stop = new AbortController();
      const { client, log, outcome } = await midRequest(world, start, 5_000, {
        drain: true,
        signal: stop.signal,
      });
      if (by === 'signal') stop.abort();
      else await world.run(client[by]());
      expect(await world.run(outcome)).toMatch(by === 'close' ? /^ClosedError/ : 'resolved');
      expect(log).toEqual(['started', 'stopping', 'finished']);
    },
  );

  it('is aborted at its own drain timeout', async () => {
    await using world = await World.open();
    const stop = new AbortController();
    const options = { drain: true, drainTimeoutMs: 3_000, signal: stop.signal };
    const { log, outcome } = await midRequest(world, start, 60_000, options);
    stop.abort();
    await world.advance(2_900);
    expect(log).toEqual(['started', 'stopping']);
    await world.advance(200);
    expect(log).toEqual(['started', 'stopping', 'aborted']);
    expect(await outcome).toBe('resolved');
  });

  it('is aborted at the timeout of the shutdown, even beyond its own default, with a warning', async () => {
    await using world = await World.open();
    using warn = captureWarnings();
    const { client, log, outcome } = await midRequest(world, start, 60_000, { drain: true });
    const shutdown = client.shutdown({ drainTimeoutMs: 25_000 });
    await world.advance(24_900);
    expect(log).toEqual(['started', 'stopping']);
    await world.advance(200);
    expect(log).toEqual(['started', 'stopping', 'aborted']);
    await world.run(shutdown);
    expect(await outcome).toBe('resolved');
    expect(warn.mock.calls.map(([text]) => text)).toEqual([
      expect.stringMatching(/did not finish within 25000 ms: (queue "q"|election "e"|shard 0)/),
    ]);
  });

  it('is aborted by a loss during the drain', async () => {
    await using world = await World.open();
    collectWarnings();
    const { client, log } = await midRequest(world, start, 60_000, { drain: true });
    const shutdown = client.shutdown({ drainTimeoutMs: 50_000 });
    world.allowKeys('conclave/queue/'); // no other worker recovers the job
    await world.expireSession(client);
    await world.advance(6_000);
    expect(log).toEqual(['started', 'stopping', 'aborted']);
    await world.run(shutdown);
  });

  it('resolves without running its callback if it starts during a drain', async () => {
    await using world = await World.open();
    const client = await world.client();
    const callback = vi.fn(async () => {});
    await world.run(client.shutdown({ onDrain: () => start(client, callback, {}) }));
    expect(callback).not.toHaveBeenCalled();
  });

  it('rejects a drain option that is not a boolean', async () => {
    await using world = await World.open();
    const options = { drain: 5_000 } as unknown as Options;
    await expect(start(await world.client(), async () => {}, options)).rejects.toThrow(
      /drain must be true or false, got 5000.*drainTimeoutMs/,
    );
  });
});

describe('a job in a drain', () => {
  async function drainWith(world: World, handler: (hold: Hold, client: Conclave) => Promise<unknown>) {
    const [client, other] = [await world.client(), await world.client()];
    const queue = client.queue('q');
    await queue.enqueue(1, { id: 'first' });
    await queue.enqueue(2, { id: 'second' });
    const errors: string[] = [];
    void queue.work((delivery) => handler(delivery, client), {
      onError: (error) => errors.push(String(error)),
    });
    await world.advance(100);
    await world.run(client.shutdown());
    await world.advance(60_000);
    const left: string[] = [];
    const receive = () =>
      other
        .queue('q')
        .receive({ timeoutMs: 0 })
        .catch(() => undefined);
    for (let next; (next = await receive());) {
      left.push(`${next.id} ${next.attempt}`);
      await next.ack();
    }
    return { errors, left: left.sort() };
  }

  it('can still lock and enqueue, and no other job starts', async () => {
    await using world = await World.open();
    const result = await drainWith(world, async ({ signal }, client) => {
      await request(world, client, 1_000, signal);
      await client.mutex('m').run(() => client.queue('q').enqueue(3, { id: 'third' }));
      await using own = await client.withSession();
      await own.mutex('m').run(() => {});
    });
    expect(result).toEqual({ errors: [], left: ['second 1', 'third 1'] });
  });

  it('returns to the queue without using an attempt if it stops because of stopping', async () => {
    await using world = await World.open();
    const result = await drainWith(world, ({ stopping }, client) => request(world, client, 5_000, stopping));
    expect(result).toEqual({ errors: [], left: ['first 1', 'second 1'] });
  });

  it('uses an attempt and is reported if it fails for another reason', async () => {
    await using world = await World.open();
    const result = await drainWith(world, async (_, client) => {
      await world.sleep(client, 1_000);
      throw new Error('declined');
    });
    expect(result).toEqual({ errors: ['Error: declined'], left: ['first 2', 'second 1'] });
  });
});

describe('shutdown', () => {
  it('waits for run callbacks, including those of derived clients and those that start later', async () => {
    await using world = await World.open();
    const client = await world.client();
    const derived = client.inNamespace('other');
    const run = (on: Conclave, name: string) =>
      on.mutex(name).run(async (hold) => {
        await request(world, client, 2_000, hold.signal);
        return hold.stopping.aborted;
      });
    const first = run(client, 'a');
    await world.advance(100);
    const shutdown = client.shutdown();
    expect([client.stopping.aborted, derived.stopping.aborted]).toEqual([true, true]);
    await world.advance(1_000);
    const second = run(derived, 'b');
    await world.run(shutdown);
    expect([await first, await second]).toEqual([true, true]);
    await expect(run(client, 'a')).rejects.toMatchObject({ code: 'CLOSED' });
  });

  it('keeps the client usable until onDrain settles, even if close is called', async () => {
    await using world = await World.open();
    const client = await world.client();
    const onDrain = async () => {
      await world.sleep(client, 3_000);
      await client.counter('requests').add(1);
    };
    await world.run(Promise.all([client.shutdown({ onDrain }), client.close()]));
    expect(await (await world.client()).counter('requests').get()).toMatchObject({ value: 1n });
  });

  it('is shortened by a close with its own timeout', async () => {
    await using world = await World.open();
    collectWarnings();
    const { client, log } = await midRequest(world, loops['work']!, 5_000);
    await world.run(Promise.all([client.shutdown(), client.close({ drainTimeoutMs: 0 })]));
    expect(log).toEqual(['started', 'stopping', 'aborted']);
  });

  it('drains and closes although onDrain throws, and then rejects with its error', async () => {
    await using world = await World.open();
    const { client, log } = await midRequest(world, loops['work']!, 5_000);
    const onDrain = () => {
      throw new Error('not listening');
    };
    await expect(world.run(client.shutdown({ onDrain }))).rejects.toThrow('not listening');
    expect(log).toEqual(['started', 'stopping', 'finished']);
    await expect(client.mutex('m').acquire()).rejects.toMatchObject({ code: 'CLOSED' });
  });

  it('does not wait for memberships or leaderships without a callback', async () => {
    await using world = await World.open();
    using warn = captureWarnings();
    const [client, other] = [await world.client(), await world.client()];
    await client.group('g').join('');
    await client.election('e').campaign('me');
    const onDrain = async () => {
      await world.sleep(client, 100);
      expect((await other.group('g').members()).members).toHaveLength(1);
    };
    await world.run(client.shutdown({ onDrain }), { limitMs: 1_000 });
    expect(await other.election('e').candidates()).toEqual([]);
    expect(warn).not.toHaveBeenCalled();
  });

  it.each(['callback', 'onDrain'])('can be awaited inside %s', async (location) => {
    await using world = await World.open();
    using warn = captureWarnings();
    const client = await world.client();
    const shutdown = () => client.shutdown();
    const calling =
      location === 'callback' ? client.mutex('m').run(shutdown) : client.shutdown({ onDrain: shutdown });
    await world.run(calling, { limitMs: 1_000 });
    await world.run(client.close(), { limitMs: 1_000 });
    expect(warn).not.toHaveBeenCalled();
  });

  it('aborts stopping after an upgrade, but not after a release', async () => {
    await using world = await World.open();
    const client = await world.client();
    const released = await client.mutex('m').run((hold) => hold.stopping);
    const read = await client.rwLock('rw').read.acquire();
    const { stopping } = read;
    const write = await read.tryUpgrade();
    const shutdown = client.shutdown();
    expect([released.aborted, stopping.aborted]).toEqual([false, true]);
    await write!.release();
    await world.run(shutdown);
  });

  it.each([
    [{ drainTimeoutMs: -1 }, /shutdown: drainTimeoutMs must be 0 or more/],
    [{ onDrain: Promise.resolve() }, /onDrain must be a function/],
    [{ timeoutMs: 1 }, /unknown option "timeoutMs"/],
  ])('rejects %o and stops nothing', async (options, message) => {
    await using world = await World.open();
    const client = await world.client();
    await expect(client.shutdown(options as never)).rejects.toThrow(message);
    expect(client.stopping.aborted).toBe(false);
  });
});

describe('a worker without onError', () => {
  it('warns about the first error, and then at most once per minute', async () => {
    await using world = await World.open();
    using warn = captureWarnings();
    const queue = (await world.client()).queue('mails', { attempts: 1 });
    void queue.work(() => Promise.reject(new Error('SMTP is down')));
    for (const id of ['a', 'b', 'c']) await queue.enqueue(null, { id });
    await world.advance(61_000);
    await queue.enqueue(null, { id: 'd' });
    await world.advance(100);
    const detail: unknown = expect.stringMatching(/^Error: SMTP is down\n +at /);
    const details = { type: 'ConclaveWarning', detail };
    expect(warn.mock.calls).toEqual([
      [expect.stringMatching(/^queue "mails": work: error in attempt 1 of job "a"\. Pass onError/), details],
      [expect.stringContaining('job "d", after 2 errors not shown.'), details],
    ]);
  });
});
