import { describe, expect, it } from 'vitest';

import type { KeyValue } from '../../../src/index.js';
import { positionOf } from '../../../src/core/wait-queue/wait-queue.js';
import { isAdmitted, withinLimit } from '../../../src/core/wait-queue/rules.js';
import { encodeTicket } from '../../../src/core/wait-queue/ticket-value.js';

const holder = { name: 'h', host: 'h', pid: 1, ns: 'conclave' };

/**
 * Creates a wait queue with two tickets per revision, and counts how often their keys and values are read.
 */
function longWaitQueue(length: number): { readonly tickets: readonly KeyValue[]; reads: () => number } {
  let reads = 0;
  const tickets = Array.from({ length }, (_, i): KeyValue => {
    const createRevision = BigInt(10 + (i >> 1));
    return {
      get key() {
        reads++;
        return Buffer.from(`line/${i}`);
      },
      get value() {
        reads++;
        return Buffer.from(encodeTicket(holder, 0, { weight: 1 }));
      },
      createRevision,
      modRevision: createRevision,
      version: 1n,
      lease: 1n,
    };
  });
  return { tickets, reads: () => reads };
}

describe('in a wait queue of thousands, where every waiter checks every change, a ticket', () => {
  it('is found without reading the others', () => {
    const { tickets, reads } = longWaitQueue(5_000);
    for (const position of [0, 1, 2, 2_501, 4_998, 4_999]) {
      const revision = BigInt(10 + (position >> 1));
      expect(positionOf(tickets, `line/${position}`, revision)).toBe(position);
      expect(positionOf(tickets, 'line/another', revision)).toBe(-1);
    }
    expect(positionOf(tickets, 'line/0', 9n)).toBe(-1);
    expect(positionOf(tickets, 'line/0', 11n)).toBe(-1);
    expect(positionOf(tickets, 'line/4999', 99_999n)).toBe(-1);
    expect(positionOf([], 'line/0', 10n)).toBe(-1);
    expect(reads()).toBeLessThan(50);
  });

  it('is evaluated in time proportional to the permit limit, not to the number of waiters', () => {
    const { tickets, reads } = longWaitQueue(5_000);
    const limit = {
      key: Buffer.from('line/limit'),
      value: Buffer.from('3'),
    } as Partial<KeyValue> as KeyValue;
    const [mine] = longWaitQueue(1).tickets;
    expect(isAdmitted(withinLimit, tickets, mine!, [limit])).toBe(false);
    expect(isAdmitted(withinLimit, tickets.slice(0, 2), mine!, [limit])).toBe(true);
    expect(isAdmitted(withinLimit, tickets.slice(0, 3), mine!, [limit])).toBe(false);
    expect(reads()).toBeLessThan(20);
  });
});
