import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { Method } from '../../src/store/transport.js';
import { eventually } from '../support/eventually.js';
import type { Backend } from '../store/contract.js';
import { type CountedClient, countedClient, requests } from '../lock/counted-client.js';

/** The budget of requests of barriers, gates and latches, counted where they leave the library. */
export function roundTrips(start: () => Promise<Backend>): void {
  let backend: Backend;
  let one: CountedClient;
  let other: CountedClient;

  const created = ({ transport }: CountedClient): number =>
    transport.watchCommands.filter((kind) => kind === 'create').length;
  /** Starts what waits, and resolves once its watch is there: nothing more is asked until the end. */
  const waiting = async <T>(
    client: CountedClient,
    work: () => Promise<T>,
  ): Promise<{ promise: Promise<T>; asked: () => Method[] }> => {
    // What is cleaned up in the background makes revisions: one between the request and the watch has to be read.
    await eventually(() => expect(one.transport.unanswered + other.transport.unanswered).toBe(0));
    const before = client.transport.calls.length;
    const watches = created(client);
    const promise = work();
    await eventually(() => {
      expect(created(client)).toBe(watches + 1);
      expect(client.transport.watchesCreated).toBe(watches + 1);
    });
    return { promise, asked: () => client.transport.calls.slice(before) };
  };

  beforeAll(async () => {
    backend = await start();
    one = countedClient(backend);
    other = countedClient(backend);
    for (const { conclave } of [one, other]) await conclave.mutex(randomUUID()).run(async () => {});
  });

  afterAll(async () => {
    await one.conclave.close();
    await other.conclave.close();
    await backend[Symbol.asyncDispose]();
  });

  it('a gate: close 1, open 2, by path 3; wait 1, and a watch if it is closed, and nothing after the event', async () => {
    for (const place of [randomUUID(), { path: `/${randomUUID()}` }]) {
      const gate = one.conclave.gate(place);
      expect(await requests(one, () => gate.wait())).toEqual(['get']);
      expect(await requests(one, () => gate.open())).toEqual(['get']);
      expect(await requests(one, () => gate.close())).toEqual(['txn']);
      const { promise, asked } = await waiting(other, () => other.conclave.gate(place).wait());
      const opening = typeof place === 'string' ? ['get', 'txn'] : ['get', 'txn', 'txn'];
      expect(await requests(one, () => gate.open())).toEqual(opening);
      await promise;
      expect(asked()).toEqual(['get']);
    }
  });

  it('a latch: arrive 1, and 1 more for the first of an object; wait as at a gate; remaining 1', async () => {
    const name = randomUUID();
    const latch = one.conclave.latch(name, { count: 3 });
    expect(await requests(one, () => latch.arrive())).toEqual(['txn', 'txn']);
    expect(await requests(one, () => latch.arrive())).toEqual(['txn']);
    expect(await requests(one, () => latch.remaining())).toEqual(['txn']);
    const { promise, asked } = await waiting(other, () => other.conclave.latch(name, { count: 3 }).wait());
    const more = await requests(other, async () => {
      const all = Array.from({ length: 50 }, () => other.conclave.latch(name, { count: 3 }).wait());
      await latch.arrive();
      await Promise.all(all);
    });
    // One for all that begin to wait at a time; another one if something had happened between that and the watch.
    expect(more.length).toBeLessThanOrEqual(2);
    await promise;
    expect(asked()).toEqual(['get', ...more]);
    await latch.reset();
  });

  it('a cyclic barrier: 1 and a watch; 2 for the last one, and no watch; 1 to clean up', async () => {
    const name = randomUUID();
    const first = await waiting(one, () => one.conclave.cyclicBarrier(name, { parties: 2 }).wait());
    const watches = created(other);
    const before = other.transport.calls.length;
    await other.conclave.cyclicBarrier(name, { parties: 2 }).wait();
    await first.promise;
    await eventually(() => expect(first.asked()).toEqual(['txn', 'txn']));
    await eventually(() => {
      expect(other.transport.calls.slice(before)).toEqual(['txn', 'txn', 'txn']);
    });
    expect(created(other)).toBe(watches);
  });

  it('a double barrier: to enter as above, and the same to leave', async () => {
    const name = randomUUID();
    const [mine, theirs] = [one, other].map(({ conclave }) => conclave.doubleBarrier(name, { parties: 2 }));
    const entering = await waiting(one, async () => mine?.enter());
    let pass: Awaited<ReturnType<NonNullable<typeof theirs>['enter']>> | undefined;
    expect(await requests(other, async () => (pass = await theirs?.enter()))).toEqual(['txn', 'txn']);
    const first = await entering.promise;
    expect(entering.asked()).toEqual(['txn']);

    const leaving = await waiting(one, async () => first?.leave());
    const watches = created(other);
    const asked = await requests(other, async () => pass?.leave());
    expect(asked.slice(0, 2)).toEqual(['txn', 'txn']);
    await leaving.promise;
    await eventually(() => expect(leaving.asked()).toEqual(['txn', 'txn']));
    expect(created(other)).toBe(watches);
  });
}
