import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { Method } from '../../src/store/transport.js';
import { eventually } from '../support/eventually.js';
import type { Backend } from '../store/contract.js';
import { type CountedClient, countedClient, requests } from '../lock/counted-client.js';

/** Defines the request budgets of barriers, gates and latches. Requests are counted at the transport. */
export function roundTrips(start: () => Promise<Backend>): void {
  let backend: Backend;
  let one: CountedClient;
  let other: CountedClient;

  const created = ({ transport }: CountedClient): number =>
    transport.watchCommands.filter((kind) => kind === 'create').length;
  /**
   * Starts a wait and resolves once its watch exists. The wait sends no further requests until it completes.
   */
  const waiting = async <T>(
    client: CountedClient,
    work: () => Promise<T>,
  ): Promise<{ promise: Promise<T>; sent: () => Method[] }> => {
    // Background cleanup creates revisions, and a revision between the request and the watch would cost an
    // extra read.
    await eventually(() => expect(one.transport.inFlight + other.transport.inFlight).toBe(0));
    const before = client.transport.calls.length;
    const watches = created(client);
    const promise = work();
    await eventually(() => {
      expect(created(client)).toBe(watches + 1);
      expect(client.transport.watchesCreated).toBe(watches + 1);
    });
    return { promise, sent: () => client.transport.calls.slice(before) };
  };

  beforeAll(async () => {
    backend = await start();
    // A party sends its own proposal if the last party's takes more than 100 ms, as it can on a busy machine.
    one = countedClient(backend, { delayFactor: 100 });
    other = countedClient(backend, { delayFactor: 100 });
    for (const { conclave } of [one, other]) await conclave.mutex(randomUUID()).run(async () => {});
  });

  afterAll(async () => {
    await one.conclave.close();
    await other.conclave.close();
    await backend[Symbol.asyncDispose]();
  });

  it('a gate costs 1 to close, 2 to open (3 by path), and 1 to wait plus a watch if closed, with none after the event', async () => {
    for (const place of [randomUUID(), { path: `/${randomUUID()}` }]) {
      const gate = one.conclave.gate(place);
      expect(await requests(one, () => gate.wait())).toEqual(['get']);
      expect(await requests(one, () => gate.open())).toEqual(['get']);
      expect(await requests(one, () => gate.close())).toEqual(['txn']);
      const { promise, sent } = await waiting(other, () => other.conclave.gate(place).wait());
      const opening = typeof place === 'string' ? ['get', 'txn'] : ['get', 'txn', 'txn'];
      expect(await requests(one, () => gate.open())).toEqual(opening);
      await promise;
      expect(sent()).toEqual(['get']);
    }
  });

  it('a latch costs 1 to arrive (2 for the first arrival of a client), 1 for remaining, and the same as a gate to wait', async () => {
    const name = randomUUID();
    const latch = one.conclave.latch(name, { count: 3 });
    expect(await requests(one, () => latch.arrive())).toEqual(['txn', 'txn']);
    expect(await requests(one, () => latch.arrive())).toEqual(['txn']);
    expect(await requests(one, () => latch.remaining())).toEqual(['txn']);
    const { promise, sent } = await waiting(other, () => other.conclave.latch(name, { count: 3 }).wait());
    const more = await requests(other, async () => {
      const all = Array.from({ length: 50 }, () => other.conclave.latch(name, { count: 3 }).wait());
      await latch.arrive();
      await Promise.all(all);
    });
    // Waits that start together share one read. A second read is needed if a write came between that read and
    // the watch.
    expect(more.length).toBeLessThanOrEqual(2);
    await promise;
    expect(sent()).toEqual(['txn', ...more]);
    await latch.reset();
  });

  it('a cyclic barrier costs 1 and a watch per party, 2 and no watch for the last party, and 1 to clean up', async () => {
    const name = randomUUID();
    const first = await waiting(one, () => one.conclave.cyclicBarrier(name, { parties: 2 }).wait());
    const watches = created(other);
    const before = other.transport.calls.length;
    await other.conclave.cyclicBarrier(name, { parties: 2 }).wait();
    await first.promise;
    await eventually(() => expect(first.sent()).toEqual(['txn', 'txn']));
    await eventually(() => {
      expect(other.transport.calls.slice(before)).toEqual(['txn', 'txn', 'txn']);
    });
    expect(created(other)).toBe(watches);
  });

  it('a double barrier costs the same as a cyclic barrier to enter, and the same again to leave', async () => {
    const name = randomUUID();
    const [mine, theirs] = [one, other].map(({ conclave }) => conclave.doubleBarrier(name, { parties: 2 }));
    const entering = await waiting(one, async () => mine?.enter());
    let pass: Awaited<ReturnType<NonNullable<typeof theirs>['enter']>> | undefined;
    expect(await requests(other, async () => (pass = await theirs?.enter()))).toEqual(['txn', 'txn']);
    const first = await entering.promise;
    expect(entering.sent()).toEqual(['txn']);

    const leaving = await waiting(one, async () => first?.leave());
    const watches = created(other);
    const sent = await requests(other, async () => pass?.leave());
    expect(sent.slice(0, 2)).toEqual(['txn', 'txn']);
    await leaving.promise;
    await eventually(() => expect(leaving.sent()).toEqual(['txn', 'txn']));
    expect(created(other)).toBe(watches);
  });
}
