import { describe } from 'vitest';
import type { Backend } from '../store/contract.js';
import { lockContract } from './lock.contract.js';
import { Harness } from './harness.js';

/**
 * Defines the tests that a mutex must pass on every backend. Tasks within one process are covered in
 * `lifetimes.test.ts`.
 */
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

  describe('a mutex with a lock delay', () =>
    lockContract(harness, {
      of: (conclave, place) => conclave.mutex(place, { lockDelayMs: 20 }),
      ticketCount: (_, place) => ticketCount(harness, place),
    }));
}
