import { expect, it } from 'vitest';
import { put } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';

/** The maximum backoff before reconnecting. */
const reconnectMs = 20;

it.each([
  { sessionTtlMs: 5_000, limitMs: 5_000 / 3 },
  { sessionTtlMs: 9_000, limitMs: 9_000 / 3 },
  { sessionTtlMs: 30_000, limitMs: 3_000 },
  // The timeout has a lower bound, so that a busy member has time to respond.
  { sessionTtlMs: 2_000, limitMs: 1_600 },
])(
  'the client leaves a member whose watches are unresponsive within $limitMs ms',
  async ({ sessionTtlMs, limitMs }) => {
    for (let seed = 1; seed <= 10; seed++) {
      await using world = await World.open({ seed });
      const client = await world.client({ sessionTtlMs });
      await world.run(client.mutex('m').acquire());
      const watching = async (): Promise<void> => {
        for await (const notice of client.store.watch('app')) if (notice.kind === 'events') return;
      };
      const next = watching();
      await world.advance(1_000 + 137 * seed);
      const creations = (): string[] =>
        world
          .calls(client)
          .filter(({ method }) => method === 'watch')
          .map(({ endpoint }) => endpoint);
      const silentMember = creations().at(-1)!;
      world.silence(silentMember);
      const startedAt = world.now();
      while (creations().at(-1) === silentMember && world.now() < startedAt + 10_000) await world.advance(5);
      expect(creations().at(-1)).not.toBe(silentMember);
      expect(world.now() - startedAt).toBeLessThanOrEqual(limitMs + reconnectMs + 5);
      world.wake(silentMember);
      await client.store.put('app', '');
      await world.run(next);
      await client.store.remove('app');
    }
  },
);

it('the client does not leave a member because a watch waits for a future revision', async () => {
  await using world = await World.open();
  const client = await world.client();
  const watch = client.store.watch('app', { startRevision: world.revision + 1n });
  await watch.next(); // created
  const next = watch.next();
  await world.advance(60_000);
  expect(new Set(world.calls(client).map(({ endpoint }) => endpoint)).size).toBe(1);
  await client.store.put('app', '');
  expect((await next).value).toMatchObject({ kind: 'events' });
  await watch.return();
});

it.each([1, 10, 20])('a watch recovers when etcd needs %i s to catch it up', async (seconds) => {
  await using world = await World.open();
  const client = await world.client({ sessionTtlMs: 5_000 });
  const watch = client.store.watch('app', { startRevision: 1n });
  await world.run(watch.next());
  const next = watch.next();
  for (let i = 0; i < 1_000; i++) world.engine.execute('put', put('other', ''));
  world.slowCatchUp(seconds);
  world.breakStreams(client, 'watch');
  const startedAt = world.now();
  world.engine.execute('put', put('app', ''));
  const notifiedAt = next.then(() => world.now());
  await world.advance(300_000);
  expect((await notifiedAt) - startedAt).toBeLessThan(5_000 + 4 * seconds * 1_000);
  world.slowCatchUp(0);
  await watch.return();
});
