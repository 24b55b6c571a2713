import { describe, expect, it, vi } from 'vitest';
import type { Runtime } from '../../../src/base/runtime.js';
import { Conclave, toText } from '../../../src/index.js';
import type { TxnOp } from '../../../src/store/model/operations.js';
import type { Transport } from '../../../src/store/transport.js';
import { Random, World } from '../../../src/testing/index.js';
import { drawFor, type Plan } from './plan.js';
import { ProcessRuntime } from './process-runtime.js';
import { run } from './run.js';
import { workloadNamed } from './workloads.js';

/** Observes the transport and the runtime of a simulated client, and calls `reached` when a situation occurs. */
type Detector = (transport: Transport, runtime: Runtime, reached: () => void) => void;

/** A waiter reads its predecessors with a bound that is unique to its ticket. */
const batchedReads: Detector = (transport, _, reached) => {
  const unary = transport.unary.bind(transport);
  transport.unary = (endpoint, method, request, options) => {
    const ops = method === 'txn' ? (request as TxnOp).then : [];
    const waiters = ops.flatMap((op) => (op.kind === 'get' && op.maxCreateRevision) || []);
    if (new Set(waiters).size > 1) reached();
    return unary(endpoint, method, request, options);
  };
};

/** A watch on a semaphore gets a change while the client still defers its reaction to the previous one. */
const mergedChanges: Detector = (transport, runtime, reached) => {
  const deferred = new Set<bigint>();
  let receiving: bigint | undefined;
  const watchStream = transport.watchStream.bind(transport);
  transport.watchStream = (endpoint, listener) =>
    watchStream(endpoint, {
      ended: (error) => listener.ended(error),
      message: (message) => {
        if (message.events.some(({ kv }) => toText(kv.key).includes('/semaphore/'))) {
          receiving = message.watchId;
          if (deferred.has(receiving)) reached();
        }
        listener.message(message);
        receiving = undefined;
      },
    });
  const afterArrivals = runtime.afterArrivals?.bind(runtime);
  if (!afterArrivals) return;
  runtime.afterArrivals = (callback) => {
    const watchId = receiving;
    if (watchId === undefined) return afterArrivals(callback);
    deferred.add(watchId);
    afterArrivals(() => {
      deferred.delete(watchId);
      callback();
    });
  };
};

const busyLoop: Detector = (_, runtime, reached) => {
  const untilLoopTurns = runtime.untilLoopTurns?.bind(runtime);
  runtime.untilLoopTurns = () => untilLoopTurns?.()?.then(reached);
};

describe.each([
  ['by default', {}, true],
  ['never with immediate scheduling', { scheduling: 'immediate' }, false],
] as const)('random plans reach, %s,', (_, settings: Partial<Plan>, isExpected) => {
  it.each([
    ['the reads of several waiters in one transaction', 'app-multi-lock', batchedReads],
    ['a waiter that is notified once of several changes', 'app-semaphore', mergedChanges],
    ['a call that waits for the next event loop turn', 'mutex', busyLoop],
  ])('%s', async (_, name, detect) => {
    const reached = vi.fn();
    const over = Conclave.over.bind(Conclave);
    using _over = vi.spyOn(Conclave, 'over').mockImplementation((transport, options) => {
      detect(transport, options.runtime, reached);
      return over(transport, options);
    });
    const workload = workloadNamed(name);

    for (let seed = 1; seed <= (isExpected ? 200 : 10) && reached.mock.calls.length === 0; seed++)
      await run({ ...drawFor(workload, 'micro', seed), ...settings }, workload, { trace: false });

    expect(reached.mock.calls.length > 0).toBe(isExpected);
  });
});

it("a user's World defers nothing", async () => {
  await using world = await World.open();
  const { runtime } = (await world.client()).store;
  expect(['afterArrivals', 'untilLoopTurns'].filter((method) => method in runtime)).toEqual([]);
});

it('computing moves both clocks within one tick, and later timers count from its end', async () => {
  await using world = await World.open();
  const runtime = new ProcessRuntime(world.peer().runtime, new Random(1));
  const wallStart = runtime.wallNow();

  runtime.compute(100);
  runtime.compute(200);

  expect([runtime.now(), runtime.wallNow() - wallStart, world.now()]).toEqual([300, 300, 0]);
  await world.run(new Promise<void>((resolve) => runtime.setTimer(50, resolve)));
  expect([runtime.now(), runtime.wallNow() - wallStart, world.now()]).toEqual([350, 350, 350]);
});
