import { expect, it } from 'vitest';
import { systemRuntime } from '../../src/base/runtime.js';
import { Conclave } from '../../src/conclave.js';
import { etcdBackend } from '../store/backends.js';

it('a rate limiter on etcd keeps to its rate, also when one process takes the place of another', async () => {
  await using backend = await etcdBackend();
  const times: number[] = [];
  const startedAt = performance.now();
  for (let start = 0; start < 2; start++) {
    const client = Conclave.over(backend.transport(), { runtime: systemRuntime, sessionTtlMs: 60_000 });
    const limiter = client.rateLimiter('api', { max: 20, perMs: 500 });
    await Promise.all(
      Array.from({ length: 30 }, () => limiter.take().then(() => times.push(performance.now()))),
    );
    await client.close();
  }
  expect(times).toHaveLength(60);
  // Measured from the start, so that a stall can only add to the time. 1 ms allows for the rounding of two clocks.
  for (const [i, at] of times.entries())
    expect(at - startedAt).toBeGreaterThanOrEqual(Math.floor(i / 20) * 499);
});
