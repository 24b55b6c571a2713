import { expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { Conclave } from '../../../src/index.js';
import { Random } from '../../../src/testing/random.js';
import { ProcessRuntime, RuntimeWithoutResyncs } from './process-runtime.js';
import { progressWorkloads } from './progress.js';
import { run } from './run.js';

// guarantees.md: queue-progress
it.each(progressWorkloads)('$name passes, and repeats exactly', async (workload) => {
  const runOnce = () => run(workload.draw('micro', 1), workload, { trace: false });
  const [first, again] = [await runOnce(), await runOnce()];
  expect(first.violations).toEqual([]);
  expect(again.changes).toEqual(first.changes);
});

it.each([
  [true, ProcessRuntime],
  [false, RuntimeWithoutResyncs],
])('an idle worker keeps reading only if resyncs are on: %s', async (hasResyncs, Runtime) => {
  await using world = await World.open();
  const peer = world.peer();
  const runtime = new Runtime(peer.runtime, new Random(1));
  const client = Conclave.over(peer.transport, { runtime, sessionTtlMs: 10_000 });
  const reads = () => world.calls(peer).filter(({ method }) => method === 'txn' || method === 'get').length;
  void client.queue('q').work(() => {});
  await world.advance(1_000);
  const before = reads();

  await world.advance(50_000);

  expect(reads() > before).toBe(hasResyncs);
  await world.run(client.close());
});
