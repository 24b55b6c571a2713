import { describe, expect, it } from 'vitest';
import { type Conclave, HoldLostError, type Leadership } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { isRewrite, metadataOf, Observer, outcome, ticketsOf, warm } from './fixture.js';

const rewrite = { method: 'txn', where: isRewrite } as const;

async function valueOf(world: World): Promise<string | undefined> {
  return (await metadataOf(world, 'e')).value;
}

async function leading(world: World): Promise<{ client: Conclave; leadership: Leadership }> {
  const client = await warm(world, { sessionTtlMs: 60_000 });
  return { client, leadership: await client.election('e').campaign('0') };
}

describe('proclaim', () => {
  // guarantees.md: proclaim-keeps-position
  it('keeps the position, the fencing token, the guard and the lease', async () => {
    await using world = await World.open();
    const { leadership } = await leading(world);
    const guard = leadership.guard();
    const [before] = await ticketsOf(world, 'e');

    await leadership.proclaim('1');

    const [after] = await ticketsOf(world, 'e');
    expect(after?.createRevision).toBe(leadership.fencingToken);
    expect(after?.lease).toBe(before?.lease); // otherwise the ticket would never expire
    expect(after?.lease).not.toBe(0n);
    expect((await world.store.txn({ if: guard })).succeeded).toBe(true);
    await leadership.resign();
  });

  it('keeps the other ticket fields: holder, timestamps and priority', async () => {
    await using world = await World.open();
    const client = await world.client();
    const leadership = await client.election('e').campaign('0', { priority: 3 });
    const [before] = await client.election('e').candidates();
    await world.advance(5_000);

    await leadership.proclaim('1');

    expect(before).toMatchObject({ priority: 3, holder: { name: 'client-1' } });
    const heldSince = before?.since; // it was elected immediately
    expect(await client.election('e').candidates()).toEqual([{ ...before, heldSince, value: '1' }]);
    await leadership.resign();
  });

  it('is applied exactly once if its response is lost', async () => {
    await using world = await World.open();
    const { client, leadership } = await leading(world);
    const fault = world.dropReply(client, rewrite);
    const before = world.revision;

    await world.run(leadership.proclaim('1'));

    expect(fault.hasFired).toBe(true);
    expect(await valueOf(world)).toBe('1');
    expect(world.revision).toBe(before + 1n);
    await leadership.resign();
  });

  it('is retried if its request is lost', async () => {
    await using world = await World.open();
    const { client, leadership } = await leading(world);
    world.dropRequest(client, rewrite);

    await world.run(leadership.proclaim('1'));

    expect(await valueOf(world)).toBe('1');
    await leadership.resign();
  });

  // guarantees.md: proclaim-keeps-position
  it('does not overwrite a newer value if it arrives late', async () => {
    await using world = await World.open();
    const { client, leadership } = await leading(world);
    const fault = world.delayRequest(client, { ...rewrite, ms: 20_000 });
    await world.run(leadership.proclaim('1'));
    await world.run(leadership.proclaim('2'));

    await world.advance(30_000);

    expect(fault.hasFired).toBe(true);
    expect(await valueOf(world)).toBe('2');
    await leadership.resign();
  });

  it('does not overwrite a newer value if a duplicate request arrives late', async () => {
    await using world = await World.open();
    const { client, leadership } = await leading(world);
    const observer = new Observer(client.election('e'));
    await world.settle();
    world.repeatRequest(client, { ...rewrite, ms: 20_000 });
    await world.run(leadership.proclaim('1'));
    await world.run(leadership.proclaim('2'));

    await world.advance(30_000);

    expect(await valueOf(world)).toBe('2');
    expect(observer.values).toEqual(['0', '1', '2']);
    await leadership.resign();
    await observer.stop();
  });

  // guarantees.md: proclaim-keeps-position
  it('does not restore a resigned leader if it arrives late', async () => {
    await using world = await World.open();
    const { client, leadership } = await leading(world);
    world.delayRequest(client, { ...rewrite, ms: 20_000 });
    await world.run(leadership.proclaim('1'));
    await leadership.resign();
    const next = await client.election('e').campaign('next');

    await world.advance(30_000);

    expect((await ticketsOf(world, 'e')).map(({ createRevision }) => createRevision)).toEqual([
      next.fencingToken,
    ]);
    await next.resign();
  });

  it('does not restore a leader whose session was lost if it arrives late', async () => {
    await using world = await World.open();
    const { client, leadership } = await leading(world);
    world.delayRequest(client, { ...rewrite, ms: 20_000 });
    await world.run(leadership.proclaim('1'));
    await world.expireSession(client);

    await world.advance(30_000);

    expect(await ticketsOf(world, 'e')).toEqual([]);
  });

  it('applies values in call order, even if responses are delayed or lost', async () => {
    await using world = await World.open();
    const { client, leadership } = await leading(world);
    const observer = new Observer(client.election('e'));
    await world.settle();
    world.delayReply(client, { ...rewrite, nth: 2, ms: 400 });
    world.dropReply(client, { ...rewrite, nth: 2 });

    const all = ['1', '2', '3', '4', '5'].map((value) => leadership.proclaim(value));
    expect(leadership.value).toBe('5');
    await world.run(Promise.all(all));
    await world.settle();

    expect(observer.values).toEqual(['0', '1', '2', '3', '4', '5']);
    await leadership.resign();
    await observer.stop();
  });

  // guarantees.md: election-quota
  it('rejects while etcd is over quota, and the next call overwrites a value that was applied anyway', async () => {
    await using world = await World.open();
    const { client, leadership } = await leading(world);
    world.delayRequest(client, { ...rewrite, ms: 5_000 });
    world.engine.noSpace = true;
    expect(await world.run(outcome(leadership.proclaim('1')))).toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
    world.engine.noSpace = false;
    await world.advance(6_000);
    expect(await valueOf(world)).toBe('1'); // a rejected call may still be applied

    await world.run(leadership.proclaim('2'));

    expect(await valueOf(world)).toBe('2');
    await leadership.resign();
  });

  it('retries until etcd is available again', async () => {
    await using world = await World.open();
    const { client, leadership } = await leading(world);
    world.partition(client, { refuses: true });
    const proclaiming = leadership.proclaim('1');
    await world.advance(20_000);
    expect(await valueOf(world)).toBe('0');

    world.heal(client);
    await world.run(proclaiming);

    expect(await valueOf(world)).toBe('1');
    await leadership.resign();
  });

  it('rejects with HoldLostError as soon as its session is lost', async () => {
    await using world = await World.open();
    const { client, leadership } = await leading(world);
    world.partition(client);
    const proclaiming = outcome(leadership.proclaim('1'));
    await world.advance(48_000); // the session deadline

    const error = await proclaiming;
    expect(error).toBeInstanceOf(HoldLostError);
    expect(error).toMatchObject({ key: leadership.key, cause: { code: 'SESSION_LOST' } });
    expect(leadership.isHeld()).toBe(false);
  });

  it('rejects with HoldLostError on close', async () => {
    await using world = await World.open();
    const { client, leadership } = await leading(world);
    world.delayReply(client, { ...rewrite, ms: 3_000 });
    const proclaiming = outcome(leadership.proclaim('1'));
    await world.settle();

    await client.close();

    expect(await proclaiming).toBeInstanceOf(HoldLostError);
  });

  it('detects a deleted ticket and reports the leadership as lost', async () => {
    await using world = await World.open();
    const { leadership } = await leading(world);
    await world.store.remove(leadership.key);

    expect(await outcome(leadership.proclaim('1'))).toBeInstanceOf(HoldLostError);

    expect(leadership.isHeld()).toBe(false);
    expect(leadership.signal.reason).toBeInstanceOf(HoldLostError);
    expect(await ticketsOf(world, 'e')).toEqual([]);
  });

  it('sends no request if the leadership is released', async () => {
    await using world = await World.open();
    const { client, leadership } = await leading(world);
    await leadership.resign();
    const given = world.calls(client).length;
    expect(await outcome(leadership.proclaim('3'))).toBeInstanceOf(HoldLostError);
    expect(world.calls(client)).toHaveLength(given);
  });

  it('leaves no ticket if it races with resign, in either order', async () => {
    for (const first of ['proclaim', 'resign']) {
      await using world = await World.open();
      const { client, leadership } = await leading(world);
      if (first === 'resign') world.delayRequest(client, { ...rewrite, ms: 1_000 });
      const proclaiming = outcome(leadership.proclaim('1'));
      await world.run(leadership.resign());
      await world.advance(5_000);

      const result = await proclaiming;
      if (result !== undefined) expect(result).toBeInstanceOf(HoldLostError);
      expect(await ticketsOf(world, 'e')).toEqual([]);
    }
  });
});
