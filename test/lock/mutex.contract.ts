import { randomUUID } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import type { Backend } from '../store/contract.js';
import { lockContract } from './lock.contract.js';
import { Harness } from './harness.js';

/** Defines the tests that a mutex must pass on every backend. */
export function mutexContract(start: () => Promise<Backend>): void {
  const harness = Harness.on(start);
  const ticketCount = async ({ one }: Harness, place: Parameters<typeof one.mutex>[0]): Promise<number> => {
    const { holder, waiters } = await one.mutex(place).inspect();
    return (holder ? 1 : 0) + waiters.length;
  };

  describe('a mutex', () =>
    lockContract(harness, {
      of: (conclave, place) => conclave.mutex(place),
      ticketCount: (_, place) => ticketCount(harness, place),
    }));

  it('a reservation outlives its client, and another client extends and ends it', async () => {
    const [name, client] = [randomUUID(), harness.another()];
    const options = { owner: 'run/1', ttlMs: 60_000 };
    const reservation = (await client.mutex(name).tryReserve(options))!;
    await client.close();
    const next = harness.one.mutex(name).run(({ fencingToken }) => fencingToken);

    expect(await harness.other.mutex(name).tryReserve(options)).toEqual(reservation);
    expect(await harness.other.mutex(name).unreserve('run/1')).toBe(true);

    expect(await next).toBeGreaterThan(reservation.fencingToken);
  });

  describe('a mutex with a lock delay', () =>
    lockContract(harness, {
      of: (conclave, place) => conclave.mutex(place, { lockDelayMs: 20 }),
      ticketCount: (_, place) => ticketCount(harness, place),
    }));
}
