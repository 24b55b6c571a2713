import { describe, expect, it } from 'vitest';
import { Conclave } from '../../../src/client/conclave.js';
import { World } from '../../../src/testing/world.js';

describe('the timeout of an ordered write', () => {
  it('counts from the call, with 5 s more for the write in flight', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 60_000 });
    const set = (): Promise<unknown> =>
      client
        .config('c')
        .set(1, { force: true })
        .catch((error: unknown) => ({ error, at: world.now() }));
    await set();
    world.partition(client);

    const calls = [set(), set(), world.sleep(client, 1_000).then(set)];

    expect(await world.run(Promise.all(calls))).toMatchObject([
      { at: 10_000, error: { code: 'OUTCOME_UNKNOWN' } },
      { at: 5_000, error: { code: 'UNAVAILABLE' } },
      { at: 6_000, error: { code: 'UNAVAILABLE' } },
    ]);
  });

  it('is exceeded by only 5 s after a slow write has raised the request timeout', async () => {
    await using world = await World.open({ members: 1 });
    const client = await world.client({ sessionTtlMs: 60_000 });
    const set = (): Promise<bigint> => client.config('c').set(1, { force: true });
    await set();
    world.latency(client, { requestMs: 4_000 });
    await world.run(set());
    const calledAt = world.now();

    world.partition(client);

    await expect(world.run(set())).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect(world.now() - calledAt).toBe(10_000);
  });

  it('does not run during the callback of an update', async () => {
    await using world = await World.open();
    const client = await world.client();
    const config = client.config<number>('c', { fallback: 0 });
    const slowly = (): Promise<bigint> => config.update((n) => world.sleep(client, 8_000).then(() => n + 1));

    await expect(world.run(Promise.all([slowly(), slowly()]))).resolves.toHaveLength(2);
  });

  it('does not run while a schema validates a job', async () => {
    await using world = await World.open();
    const client = await world.client();
    const validate = (value: unknown) => world.sleep(client, 8_000).then(() => ({ value }));
    const queue = client.queue('q', { schema: { '~standard': { version: 1, vendor: 'test', validate } } });

    expect(await world.run(queue.change('a', { value: 1 }))).toBe(false);
  });

  it('does not run while the event loop is blocked', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 60_000 });
    const [jobs, items] = [client.queue('q'), client.queue({ path: 'go' })];
    await jobs.enqueue(0);
    world.latency(client, { requestMs: 20, replyMs: 20 });
    const burst = Promise.allSettled([
      ...Array.from({ length: 100 }, (_, id) => jobs.enqueue(id, { id })),
      ...Array.from({ length: 5 }, () => items.enqueue('')),
    ]);
    await world.advance(10);

    world.pause(client);
    await world.advance(12_000);
    world.resume(client);

    expect((await world.run(burst)).filter(({ status }) => status === 'rejected')).toEqual([]);
  });

  it('restarts at each schedule of a set', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue<number>('q');
    const set = Array.from({ length: 15 }, (_, value) => ({
      name: `${value}`,
      when: { everyMs: 3_600_000 },
      value,
    }));
    world.latency(client, { requestMs: 250 });

    await world.run(Promise.all([queue.scheduleAll('app', set), queue.scheduleAll('app', [])]));

    expect(await world.run(queue.schedules())).toEqual([]);
  });

  it('expires one timeout after the last success if etcd fails during a burst', async () => {
    await using world = await World.open();
    const client = await world.client();
    world.latency(client, { requestMs: 500 });
    let pending = 100;
    for (let i = 0; i < 100; i++)
      void Promise.allSettled([client.queue({ path: 'go' }).enqueue('')]).then(() => pending--);
    await world.advance(10_000);

    world.partition(client);

    await world.advance(4_000);
    expect(pending).toBeGreaterThan(50);
    await world.advance(2_000);
    expect(pending).toBe(1); // the write in flight
  });
});

describe('run, if the session comes into doubt between the grant and the callback,', () => {
  async function clientInDoubt(world: World): Promise<Conclave> {
    const client = await world.client({ sessionTtlMs: 60_000 });
    const { runtime } = Conclave.contextOf(client);
    const wallNow = runtime.wallNow.bind(runtime);
    world.onProbe(
      'hold.granted',
      () => {
        runtime.wallNow = () => wallNow() + 20_000;
        world.partition(client, { refuses: true });
      },
      { client },
    );
    return client;
  }

  it.each(['timeoutMs', 'signal'])('rejects on its %s, and releases the lock', async (limit) => {
    await using world = await World.open();
    const client = await clientInDoubt(world);
    const controller = new AbortController();
    const seen: unknown[] = [];
    const options = limit === 'signal' ? { signal: controller.signal } : { timeoutMs: 1_000 };
    client
      .mutex('m')
      .run(() => seen.push('called'), options)
      .catch((error: unknown) => seen.push(error));

    await world.advance(1_000);
    controller.abort('aborted');
    await world.settle();
    expect(seen).toMatchObject([limit === 'signal' ? 'aborted' : { code: 'WAIT_TIMEOUT', waitedMs: 1_000 }]);

    world.heal(client);
    await world.advance(10_000);
    expect(seen).toHaveLength(1);
    expect(await world.run((await world.client()).mutex('m').tryAcquire())).toBeDefined();
  });

  it('does not limit the callback', async () => {
    await using world = await World.open();
    const client = await clientInDoubt(world);
    const running = client
      .mutex('m')
      .run(({ signal }) => world.sleep(client, 20_000, { signal }), { timeoutMs: 10_000 });
    await world.advance(100);

    world.heal(client);

    await expect(world.run(running)).resolves.toBeUndefined();
  });
});
