import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { get, put } from '../../src/store/model/operations.js';
import { type Calls, type Method, TransportError } from '../../src/store/transport.js';
import { type Peer, World } from '../../src/testing/index.js';

/** Sends one request and returns its response or its transport error. */
function send<M extends Method>(
  { transport }: Peer,
  method: M,
  request: Calls[M]['request'],
  { signal = new AbortController().signal, endpoint = 'member-1' } = {},
): Promise<Calls[M]['response'] | TransportError> {
  return transport
    .unary(endpoint, method, request, { signal, requireLeader: true })
    .catch((error: unknown) => {
      if (error instanceof TransportError) return error;
      throw error;
    });
}

async function countOf(world: World, key: string): Promise<number> {
  return (await world.store.get(key)).count;
}

/** Returns how many times the key has been written. */
async function versionOf(world: World, key: string): Promise<bigint> {
  return (await world.store.get(key)).kvs[0]?.version ?? 0n;
}

async function hasSettled(promise: Promise<unknown>): Promise<boolean> {
  let settled = false;
  void promise.then(() => (settled = true));
  await new Promise((resolve) => setImmediate(resolve));
  return settled;
}

let world: World;
let peer: Peer;

beforeEach(async () => {
  world = await World.open();
  peer = world.peer();
});

afterEach(() => world[Symbol.asyncDispose]());

describe('a request without faults', () => {
  it('gets a response without advancing time', async () => {
    expect(await send(peer, 'put', put('a', '1'))).toMatchObject({ kind: 'put' });
    expect(await countOf(world, 'a')).toBe(1);
    expect(world.now()).toBe(0);
  });

  it('to an unknown endpoint is rejected as never sent', async () => {
    expect(await send(peer, 'put', put('a', '1'), { endpoint: 'nowhere' })).toMatchObject({
      status: 'unavailable',
      neverSent: true,
    });
  });

  it('rejects after the transport was closed', async () => {
    await peer.transport.close();
    expect(await send(peer, 'put', put('a', '1'))).toMatchObject({ status: 'cancelled', neverSent: true });
  });

  it("fails with etcd's message if etcd rejects it", async () => {
    expect(await send(peer, 'leaseRevoke', { id: 99n })).toMatchObject({
      status: 'not-found',
      detail: 'etcdserver: requested lease not found',
    });
  });
});

describe('a dropped request', () => {
  it('is not executed, and the client gets a connection error', async () => {
    const fault = world.dropRequest(peer);
    expect(await send(peer, 'put', put('a', '1'))).toMatchObject({ status: 'unavailable', neverSent: false });
    expect(await countOf(world, 'a')).toBe(0);
    expect(fault.hasFired).toBe(true);
  });

  it('with isSilent leaves the client waiting until it cancels', async () => {
    const caller = new AbortController();
    world.dropRequest(peer, { isSilent: true });
    const response = send(peer, 'put', put('a', '1'), { signal: caller.signal });
    await world.advance(60_000);
    expect(await hasSettled(response)).toBe(false);
    caller.abort();
    expect(await response).toMatchObject({ status: 'cancelled' });
    expect(await countOf(world, 'a')).toBe(0);
  });
});

describe('a dropped reply', () => {
  it('fails the call even though the request was executed', async () => {
    world.dropReply(peer);
    expect(await send(peer, 'put', put('a', '1'))).toMatchObject({ status: 'unavailable', neverSent: false });
    expect(await versionOf(world, 'a')).toBe(1n);
  });

  it('affects only the nth request of its method', async () => {
    const fault = world.dropReply(peer, { method: 'put', nth: 2 });
    expect(await send(peer, 'put', put('a', '1'))).toMatchObject({ kind: 'put' });
    expect(await send(peer, 'get', get('a'))).toMatchObject({ kind: 'get' });
    expect(fault.hasFired).toBe(false);
    expect(await send(peer, 'put', put('a', '2'))).toMatchObject({ status: 'unavailable' });
    expect(fault.hasFired).toBe(true);
    expect(await send(peer, 'put', put('a', '3'))).toMatchObject({ kind: 'put' });
  });

  it('affects only a request that matches its predicate', async () => {
    world.dropReply(peer, { method: 'put', where: ({ key }) => Buffer.from(key).toString() === 'b' });
    expect(await send(peer, 'put', put('a', '1'))).toMatchObject({ kind: 'put' });
    expect(await send(peer, 'put', put('b', '1'))).toMatchObject({ status: 'unavailable' });
  });

  it('affects only its client, and has no effect once canceled', async () => {
    const fault = world.dropReply(peer);
    expect(await send(world.peer(), 'put', put('a', '1'))).toMatchObject({ kind: 'put' });
    fault.cancel();
    expect(await send(peer, 'put', put('a', '2'))).toMatchObject({ kind: 'put' });
    expect(fault.hasFired).toBe(false);
  });

  it('is the only fault for its request, and the next fault applies to the next request', async () => {
    const [first, second] = [world.dropReply(peer), world.dropRequest(peer)];
    await send(peer, 'put', put('a', '1'));
    expect([first.hasFired, second.hasFired]).toEqual([true, false]);
    await send(peer, 'put', put('a', '2'));
    expect(second.hasFired).toBe(true);
    expect(await versionOf(world, 'a')).toBe(1n);
  });
});

describe('a delayed request', () => {
  it('is executed later, even though the call failed immediately', async () => {
    world.delayRequest(peer, { ms: 8_000 });
    expect(await send(peer, 'put', put('a', '1'))).toMatchObject({ status: 'unavailable', neverSent: false });
    await world.advance(7_999);
    expect(await countOf(world, 'a')).toBe(0);
    await world.advance(1);
    expect(await countOf(world, 'a')).toBe(1);
  });

  it('is executed even if its sender has crashed', async () => {
    world.delayRequest(peer, { ms: 1_000 });
    await send(peer, 'put', put('a', '1'));
    world.crash(peer);
    await world.advance(1_000);
    expect(await countOf(world, 'a')).toBe(1);
  });

  it('with isSilent gets a response if the client is still waiting', async () => {
    world.delayRequest(peer, { ms: 1_000, isSilent: true });
    const response = send(peer, 'put', put('a', '1'));
    await world.advance(999);
    expect(await hasSettled(response)).toBe(false);
    await world.advance(1);
    expect(await response).toMatchObject({ kind: 'put' });
  });
});

it('a delayed reply does not delay the execution of the request', async () => {
  world.delayReply(peer, { ms: 500 });
  const response = send(peer, 'put', put('a', '1'));
  await world.settle();
  expect(await countOf(world, 'a')).toBe(1);
  expect(await hasSettled(response)).toBe(false);
  await world.advance(500);
  expect(await response).toMatchObject({ kind: 'put' });
});

it('a repeated request is executed twice and gets no response', async () => {
  world.repeatRequest(peer, { ms: 2_000 });
  expect(await send(peer, 'put', put('a', '1'))).toMatchObject({ status: 'unavailable' });
  expect(await versionOf(world, 'a')).toBe(1n);
  await world.advance(2_000);
  expect(await versionOf(world, 'a')).toBe(2n);
});

it('latency delays requests and responses but keeps their order', async () => {
  world.latency(peer, { requestMs: [10, 100], replyMs: 50 });
  const order: number[] = [];
  const responses = Array.from({ length: 20 }, (_, i) =>
    send(peer, 'put', put('a', String(i))).then(() => order.push(i)),
  );
  await world.advance(59);
  expect(order).toEqual([]);
  await world.advance(1_000);
  await Promise.all(responses);
  expect(order).toEqual(Array.from({ length: 20 }, (_, i) => i));
  expect(await versionOf(world, 'a')).toBe(20n);
});

it('a request that is held up by a partition is executed only once', async () => {
  world.partition(peer);
  const response = send(peer, 'put', put('a', '1'));
  await world.advance(5_000);
  world.heal(peer);
  expect(await response).toMatchObject({ kind: 'put' });
  await world.advance(60_000);
  expect(await versionOf(world, 'a')).toBe(1n);
});

it("lists a client's requests with their time and endpoint", async () => {
  await world.advance(5);
  await send(peer, 'put', put('a', '1'), { endpoint: 'member-2' });
  await send(world.peer(), 'get', get('a'));
  expect(world.calls(peer)).toMatchObject([{ method: 'put', endpoint: 'member-2', at: 5 }]);
});

it('rejects a fault for a foreign client, an unknown endpoint or an invalid nth', async () => {
  await using other = await World.open();
  expect(() => other.partition(peer)).toThrow(TypeError);
  expect(() => world.partition(peer, { endpoint: 'nowhere' })).toThrow(TypeError);
  expect(() => world.silence('nowhere')).toThrow(TypeError);
  expect(() => world.dropReply(peer, { nth: 0 })).toThrow(RangeError);
});
