import { describe, expect, it } from 'vitest';
import { type Conclave, toText } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { outcome } from '../lock/observe.js';

/** A value in a future format. */
const later = JSON.stringify({ v: 2, holder: { name: 'later', host: 'h', pid: 1, ns: 'conclave' } });
const ticket = '7d3a5c90b1e4f-1';
const formats = /format 2\D+1\b/;

/** Matches an error that names both the format found and the format that this version reads. */
const both = {
  code: 'CONFLICT',
  message: expect.stringMatching(formats) as string,
};

/** Writes `value` to `key`, runs `work`, and removes the key. Returns the result or error of `work`. */
async function withKey(
  key: string,
  work: (client: Conclave, world: World) => Promise<unknown>,
  value = later,
): Promise<unknown> {
  await using world = await World.open();
  const client = await world.client();
  await world.store.put(key, value);
  const result = await world.run(outcome(work(client, world)));
  await world.store.remove(key);
  await world.settle();
  return result;
}

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}

// upgrades.md: upgrades
describe('a value written by a newer version', () => {
  it('keeps its position in the wait queue of a mutex, where only the order matters', async () => {
    const waited = await withKey(`conclave/lock/m/${ticket}`, (client) =>
      client.mutex('m').acquire({ timeoutMs: 1_000 }),
    );
    expect(waited).toMatchObject({ code: 'WAIT_TIMEOUT' });
  });

  it('makes inspect reject for a mutex or a multi-lock', async () => {
    const key = `conclave/lock/m/${ticket}`;
    expect(await withKey(key, (client) => client.mutex('m').inspect())).toMatchObject(both);
    expect(await withKey(key, (client) => client.multiLock(['m', 'n']).inspect())).toMatchObject(both);
  });

  it('makes list reject, because list would have to decode it', async () => {
    const listed = await withKey(`conclave/lock/m/${ticket}`, (client) => all(client.list()));
    expect(listed).toMatchObject(both);
  });

  it('makes a reader reject because its mode is unknown, while a writer waits behind it', async () => {
    const key = `conclave/rw/l/${ticket}`;
    expect(await withKey(key, (client) => client.rwLock('l').read.acquire())).toMatchObject(both);
    expect(await withKey(key, (client) => client.rwLock('l').inspect())).toMatchObject(both);
    const writer = await withKey(key, (client) => client.rwLock('l').write.acquire({ timeoutMs: 1_000 }));
    expect(writer).toMatchObject({ code: 'WAIT_TIMEOUT' });
  });

  it('makes a semaphore acquisition behind it reject, because its weight is unknown', async () => {
    const acquired = await withKey(`conclave/semaphore/s/t/${ticket}`, (client) =>
      client.semaphore('s', { limit: 5 }).acquire(),
    );
    expect(acquired).toMatchObject(both);
  });

  it('leads an election if it is the first ticket, and other candidates wait for it', async () => {
    const campaigned = await withKey(`conclave/election/e/${ticket}`, (client) =>
      client.election('e').campaign('x', { timeoutMs: 1_000 }),
    );
    expect(campaigned).toMatchObject({ code: 'WAIT_TIMEOUT' });
  });

  it('keeps a gate closed, and any client can open the gate', async () => {
    const passed = await withKey('conclave/gate/g', async (client, world) => {
      const closed = await outcome(client.gate('g').wait({ timeoutMs: 0 }));
      await client.gate('g').open();
      await world.run(client.gate('g').wait());
      return closed;
    });
    expect(passed).toMatchObject({ code: 'WAIT_TIMEOUT' });
  });

  it('does not count as a barrier party, and makes later arrivals reject', async () => {
    for (const folder of ['cyclic-barrier', 'double-barrier']) {
      const met = await withKey(`conclave/${folder}/b/in/${ticket}`, (client, world) => {
        world.allowKeys(`conclave/${folder}/b/left`); // removed together with the last ticket, which this client does not own
        return folder === 'cyclic-barrier'
          ? client.cyclicBarrier('b', { parties: 2 }).wait()
          : client.doubleBarrier('b', { parties: 2 }).enter();
      });
      expect(met).toMatchObject({ code: 'CONFLICT' });
    }
  });

  it('in a job makes receive reject, and the job returns to the queue for workers that can read it', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x', { id: 'new' });
    await world.store.put('conclave/queue/q/job/new', JSON.stringify({ v: 2, value: 'x' }));

    const received = await world.run(outcome(queue.receive()));

    expect(received).toMatchObject(both);
    await world.advance(1_000);
    expect(await queue.inspect()).toMatchObject({ ready: 1, running: [], dead: 0 });
  });

  it('in a job is reported by a worker, which continues with other jobs', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x', { id: 'new' });
    await world.store.put('conclave/queue/q/job/new', JSON.stringify({ v: 2, value: 'x' }));
    await queue.enqueue('y', { id: 'old' });
    const stop = new AbortController();
    const [done, errors]: [unknown[], unknown[]] = [[], []];
    const working = queue.work(({ value }) => void done.push(value), {
      signal: stop.signal,
      onError: (error) => errors.push(error),
    });
    await world.advance(5_000);

    expect(done).toEqual(['y']);
    expect(errors[0]).toMatchObject(both);
    stop.abort();
    await world.run(working);
  });

  it('in a schedule never fires and makes schedules() reject, and in a dead-letter job is listed with the format error', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    const key = 'conclave/queue/q/schedule/nightly';
    await queue.schedule('nightly', { everyMs: 3_600_000 }, 'of later');
    const { kvs } = await world.store.get(key);
    await world.store.put(key, toText(kvs[0]!.value).replace('"v":1', '"v":2'));
    await queue.schedule('hourly', { everyMs: 3_600_000 }, 'of now');
    await world.advance(3_700_000);
    expect(await queue.inspect()).toMatchObject({ ready: 1 });
    expect(await outcome(queue.schedules())).toMatchObject(both);
    const dead = await withKey('conclave/queue/q/dead/x', (client) =>
      all(client.queue('q').deadLetters.list()),
    );
    const error = expect.stringMatching(formats) as string;
    expect(dead).toMatchObject([{ id: 'x', error }]);
  });

  it('in a group is listed as unreadable, and does not affect other members', async () => {
    const roll = await withKey(`conclave/group/g/new/${ticket}`, async (client) => {
      await client.group('g').join('here', { id: 'old' });
      return client.group('g').members();
    });
    expect(roll).toMatchObject({ members: [{ id: 'old' }], unreadable: [{ id: 'new', error: both }] });
  });

  it('in a shard plan makes run reject', async () => {
    const ran = await withKey('conclave/shards/g', (client) =>
      client
        .group('g')
        .shards(4)
        .run(async () => {}),
    );
    expect(ran).toMatchObject(both);
  });
});

it('reads a value in the same format, and ignores its unknown fields', async () => {
  const value = JSON.stringify({ ...(JSON.parse(later) as object), v: 1, colour: 'red' });
  const seen = await withKey(`conclave/lock/m/${ticket}`, (client) => client.mutex('m').inspect(), value);
  expect(seen).toMatchObject({ holder: { holder: { name: 'later' } } });
});
