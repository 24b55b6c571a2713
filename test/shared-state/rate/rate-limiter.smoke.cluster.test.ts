import { expect, it } from 'vitest';
import { systemRuntime } from '../../../src/base/runtime.js';
import { Conclave } from '../../../src/client/conclave.js';
import { etcdBackend } from '../../store/backends.js';

it('a rate limiter on etcd enforces its rate when one process replaces another', async () => {
  await using backend = await etcdBackend();
  const takes: { calledAt: number; returnedAt: number }[] = [];
  for (let start = 0; start < 2; start++) {
    const client = Conclave.over(backend.transport(), { runtime: systemRuntime, sessionTtlMs: 60_000 });
    const limiter = client.rateLimiter('api', { max: 20, perMs: 500 });
    for (let i = 0; i < 30; i++) {
      const calledAt = performance.now();
      await limiter.take();
      takes.push({ calledAt, returnedAt: performance.now() });
    }
    await client.close();
  }
  // Measure from the call of one take to the return of the 20th after it, so that a stall can only lengthen a
  // window.
  const windows = takes.slice(20).map(({ returnedAt }, i) => returnedAt - takes[i]!.calledAt);
  expect(Math.min(...windows)).toBeGreaterThanOrEqual(499); // allows for rounding between two clocks
});
