import { expect, it, vi } from 'vitest';
import { countedClient } from '../lock/counted-client.js';
import { etcdBackend } from '../store/backends.js';

// guarantees.md: once-together
it('once on etcd serves 300 callers of three clients with at most 20 writes, and runs again after a reset', async () => {
  await using backend = await etcdBackend();
  await using a = countedClient(backend).conclave;
  await using b = countedClient(backend).conclave;
  await using c = countedClient(backend).conclave;
  const revision = async (): Promise<bigint> => (await a.store.get('any')).header.revision;
  const before = await revision();
  const work = vi.fn(async () => {
    await expect
      .poll(async () => (await a.mutex('once/x').inspect()).waiters, { timeout: 30_000 })
      .toHaveLength(2);
    return { version: 7 };
  });

  const calls = [a, b, c].flatMap((client) =>
    Array.from({ length: 100 }, () => client.once('x', work, { keepMs: 600_000 })),
  );

  expect(await Promise.all(calls)).toEqual(Array(300).fill({ version: 7 }));
  expect(work).toHaveBeenCalledOnce();
  await a.mutex('once/x').run(() => {}); // waits for the releases, at the cost of two writes
  expect((await revision()) - before).toBeLessThanOrEqual(20);
  await b.resetOnce('x');
  expect(await c.once('x', () => 'again')).toBe('again');
});
