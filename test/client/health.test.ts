import { expect, it } from 'vitest';
import { World } from '../../src/testing/index.js';

// monitoring.md: probes
it('reports the connection and endpoint of a Conclave that has no session', async () => {
  await using world = await World.open();
  const client = await world.client();
  expect(await client.health()).toEqual({
    connected: true,
    endpoint: expect.stringMatching(/^member-\d$/) as string,
    sessionRemainingMs: undefined,
    lagMs: 0,
  });
  expect(world.calls(client)).toMatchObject([{ method: 'get' }]);
});

// monitoring.md: probes
it('reports how long the session can last without a renewal, and undefined once it is lost', async () => {
  await using world = await World.open();
  const client = await world.client({ sessionTtlMs: 10_000 });
  await client.mutex('m').acquire();
  expect((await client.health()).sessionRemainingMs).toBe(8_000);
  await world.advance(1_000);
  expect((await client.health()).sessionRemainingMs).toBe(7_000);
  await world.expireSession(client);
  expect((await client.health()).sessionRemainingMs).toBeUndefined();
});

it('reports the bound session under withSession', async () => {
  await using world = await World.open();
  const client = await world.client();
  const bound = await client.withSession({ ttlMs: 5_000 });
  expect((await bound.health()).sessionRemainingMs).toBe(4_000);
  expect((await client.health()).sessionRemainingMs).toBeUndefined();
});

it('reports the member that responded after a failover from an unresponsive member', async () => {
  await using world = await World.open();
  const client = await world.client();
  const { endpoint } = await client.health();
  world.silence(endpoint);
  const { connected, endpoint: other } = await world.run(client.health());
  expect(connected).toBe(true);
  expect(other).not.toBe(endpoint);
});

it.each([
  [{}, 2_000],
  [{ timeoutMs: 700 }, 700],
])('reports connected: false within its timeout if etcd is unreachable (%j)', async (options, limitMs) => {
  await using world = await World.open({ members: 1 });
  const client = await world.client({ dialTimeoutMs: 2_000 });
  world.partition(client);
  const before = world.now();
  expect(await world.run(client.health(options))).toMatchObject({ connected: false, endpoint: 'member-1' });
  expect(world.now() - before).toBe(limitMs);
});

it('reports how long the process was paused during the check', async () => {
  await using world = await World.open();
  const client = await world.client();
  world.delayReply(client, { method: 'get', ms: 30 });
  const checking = client.health();
  await world.advance(5);
  world.pause(client);
  await world.advance(400);
  world.resume(client);
  await world.advance(100);
  expect((await checking).lagMs).toBe(395); // a timer was due 5 ms later
});

it('reports connected: false after close, without sending a request', async () => {
  await using world = await World.open();
  const client = await world.client();
  await client.mutex('m').acquire();
  await client.close();
  const before = world.calls(client).length;
  expect(await client.health()).toEqual({
    connected: false,
    endpoint: expect.stringMatching(/^member-\d$/) as string,
    sessionRemainingMs: undefined,
    lagMs: 0,
  });
  expect(world.calls(client).length).toBe(before);
});

it('sends no request for a closed bound session, even if the store is still in use', async () => {
  await using world = await World.open();
  const client = await world.client();
  const bound = await client.withSession();
  await bound.close();
  const before = world.calls(client).length;
  expect(await bound.health()).toMatchObject({ connected: false, sessionRemainingMs: undefined });
  expect(world.calls(client).length).toBe(before);
  expect((await client.health()).connected).toBe(true);
});

it('does not reject if the Conclave closes during the check, and leaves no timer', async () => {
  await using world = await World.open();
  const client = await world.client();
  world.partition(client);
  const checking = client.health();
  await world.advance(100);
  await world.run(client.close());
  expect(await checking).toMatchObject({ connected: false });
});
