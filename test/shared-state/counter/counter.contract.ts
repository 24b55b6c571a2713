import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Conclave } from '../../../src/client/conclave.js';
import { systemRuntime } from '../../../src/base/runtime.js';
import type { Backend } from '../../store/contract.js';

/** Defines the tests that counters and ids must pass on every backend. Four clients share one name. */
export function counterContract(start: () => Promise<Backend>): void {
  let backend: Backend;
  let clients: readonly Conclave[];
  let tests = 0;
  let name = '';

  beforeAll(async () => {
    backend = await start();
    clients = Array.from({ length: 4 }, () =>
      Conclave.over(backend.transport(), { runtime: systemRuntime, sessionTtlMs: 60_000 }),
    );
  });
  afterAll(async () => {
    await Promise.all(clients.map((client) => client.close()));
    await backend[Symbol.asyncDispose]();
  });
  beforeEach(() => {
    name = `name/${++tests}`;
  });

  const each = <T>(work: (client: Conclave) => Promise<T>): Promise<T[]> => Promise.all(clients.map(work));

  describe('a counter', () => {
    it('counts concurrent additions from four processes and never returns a value twice', async () => {
      const values = await each(async (client) => {
        const counter = client.counter(name);
        const seen: bigint[] = [];
        for (let i = 0; i < 5; i++)
          seen.push(...(await Promise.all(Array.from({ length: 10 }, () => counter.add()))));
        return seen;
      });
      const sorted = values.flat().sort((a, b) => Number(a - b));
      expect(sorted).toEqual(Array.from({ length: 200 }, (_, i) => BigInt(i + 1)));
      expect(await clients[0]?.counter(name).get()).toMatchObject({ value: 200n });
    });

    it('lets exactly one concurrent compareAndSet succeed', async () => {
      const won = await each((client) => client.counter(name).compareAndSet(0, 7));
      expect(won.sort()).toEqual([false, false, false, true]);
      expect(await clients[0]?.counter(name).get()).toMatchObject({ value: 7n });
    });
  });

  it('ids are unique across four processes', async () => {
    const allocated = await each(async (client) => {
      const ids = client.ids(name, { block: 9 });
      const seen: bigint[] = [];
      for (let i = 0; i < 50; i++) seen.push(await ids.next());
      return seen;
    });
    expect(new Set(allocated.flat()).size).toBe(200);
  });
}
