import { describe, expect, it } from 'vitest';
import { createTicket } from '../../../src/core/wait-queue/create-ticket.js';
import { noOlderTicket } from '../../../src/core/wait-queue/rules.js';
import type { TicketRequest } from '../../../src/core/wait-queue/ticket.js';
import { WaitQueue } from '../../../src/core/wait-queue/wait-queue.js';
import { put, WaitTimeoutError } from '../../../src/index.js';
import { Queue } from '../../../src/queue/queue.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { outcome, ticketsOf } from '../../lock/observe.js';
import { isTicketCreation, opened } from '../../lock/wait-queues.js';

describe('ticket creation', () => {
  // The tickets of idle workers read nothing, so no read keeps them out of the same group commit.
  it('gives each ticket its own revision, even if it does not read the wait queue', async () => {
    await using world = await World.open();
    const { client } = Queue.contextOf((await world.client()).queue('q'));
    const request: TicketRequest = {
      waitQueues: [new WaitQueue({ prefix: 'tickets/', title: 'tickets' })],
      title: 'tickets',
      spec: { rule: noOlderTicket, fields: {} },
      session: await client.session(),
      views: client.views,
      reads: 'nothing',
    };
    const { signal } = new AbortController();

    const tickets = await Promise.all([1, 2, 3].map(() => createTicket(request, { signal })));

    expect(new Set(tickets.map(({ createRevision }) => createRevision)).size).toBe(3);
  });

  // guarantees.md: lost-response
  it('is recovered if its response is lost, and the lock is held', async () => {
    await using world = await World.open();
    const client = await world.client();
    await (await client.mutex('warm-up').acquire()).release();
    world.dropReply(client, { method: 'txn', nth: 1 });

    await using hold = await world.run(client.mutex('m').acquire());

    expect(hold.isHeld()).toBe(true);
    expect(await ticketsOf(world, 'm')).toHaveLength(1);
  });

  it('is retried if its request is lost', async () => {
    await using world = await World.open();
    const client = await world.client();
    await (await client.mutex('warm-up').acquire()).release();
    world.dropRequest(client, { method: 'txn', nth: 1 });

    await using hold = await world.run(client.mutex('m').acquire());

    expect(hold.isHeld()).toBe(true);
    expect(await ticketsOf(world, 'm')).toHaveLength(1);
  });

  // guarantees.md: lost-response
  it('leaves no ticket if it arrives after its retry was granted and released', async () => {
    await using world = await World.open();
    const client = await world.client();
    await (await client.mutex('warm-up').acquire()).release();
    world.delayRequest(client, { method: 'txn', nth: 1, ms: 20_000 });

    const hold = await world.run(client.mutex('m').acquire());
    await hold.release();
    await world.advance(30_000);

    expect(await ticketsOf(world, 'm')).toEqual([]);
  });

  it('leaves no ticket if it arrives after the wait timed out', async () => {
    await using world = await World.open();
    const client = await world.client();
    await (await client.mutex('warm-up').acquire()).release();
    world.delayRequest(client, { method: 'txn', nth: 1, ms: 8_000, isSilent: true });
    const waiting = outcome(client.mutex('m').acquire({ timeoutMs: 100 }));

    await world.advance(200);
    expect(await waiting).toBeInstanceOf(WaitTimeoutError);

    await world.advance(30_000);
    expect(await ticketsOf(world, 'm')).toEqual([]);
  });

  it('leaves no ticket if it is aborted in flight', async () => {
    await using world = await World.open();
    const client = await world.client();
    await (await client.mutex('warm-up').acquire()).release();
    const caller = new AbortController();
    world.delayReply(client, { method: 'txn', nth: 1, ms: 300 });
    const waiting = outcome(client.mutex('m').acquire({ signal: caller.signal }));
    await world.settle();

    caller.abort('enough');

    expect(await waiting).toBe('enough');
    await world.advance(1_000);
    expect(await ticketsOf(world, 'm')).toEqual([]);
  });

  it('finds the ticket that an earlier duplicate of the request created', async () => {
    await using world = await World.open();
    const client = await opened(world);
    const { engine } = world;
    const execute = engine.execute.bind(engine);
    // Simulates a proxy that resends the request once and forwards the second response.
    engine.execute = ((method, request) => {
      if (method !== 'txn' || !isTicketCreation(request as RequestTo<'txn'>)) return execute(method, request);
      engine.execute = execute;
      execute(method, request);
      return execute(method, request);
    }) satisfies typeof engine.execute;

    const hold = await world.run(client.mutex('m').acquire(), { limitMs: 1_000 });

    expect(await ticketsOf(world, 'm')).toHaveLength(1);
    await hold.commit([put('x', 'y')]);
    await hold.release();
    expect(await ticketsOf(world, 'm')).toEqual([]);
  });

  it('continues after a late duplicate request advances the epoch', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 60_000 });
    await (await client.mutex('warm-up').acquire()).release();
    const isBump = ({ then: [first] }: RequestTo<'txn'>): boolean =>
      first?.kind === 'put' && first.ignoreValue;
    world.dropRequest(client, { method: 'txn' });
    world.repeatRequest(client, { method: 'txn', where: isBump, ms: 5_000 });
    await (await world.run(client.mutex('m').acquire())).release();
    await world.advance(6_000);

    await using hold = await world.run(client.mutex('m').acquire(), { limitMs: 1_000 });

    expect(hold.isHeld()).toBe(true);
  });
});
