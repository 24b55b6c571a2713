/** The workload in which workers of all sizes, near and far, share a backlog. Half of them join while it is busy. */
import { inspect } from 'node:util';
import { sleep } from '../../../src/base/runtime.js';
import { Conclave, type Delivery, type Queue } from '../../../src/index.js';
import type { World } from '../../../src/testing/index.js';
import { Random } from '../../../src/testing/random.js';
import {
  checkShares,
  type Start,
  withFirstClaims,
  withFirstOffers,
} from '../history/progress/check-shares.js';
import type { Violation } from '../history/record.js';
import { inQueueFormat } from '../workload/client-context.js';
import { Dump } from './dump.js';
import { hashOf, type Plan } from './plan.js';
import { ProcessRuntime } from './process-runtime.js';
import type { Outcome } from './run.js';
import type { FleetWorkload } from './simulated-workload.js';

/** The jobs per second that the fleet could run. The handlers take as long as that requires. */
const perSecond = 300;
const joinMs = 500;
/** The time that the workers get to learn the rate of the others. */
const adaptMs = 2_000;
/** Shares are measured over three average handlers. In less time, one partial batch decides a worker's share. */
const fleets = { micro: { workers: 6, periodMs: 3_000 }, full: { workers: 12, periodMs: 6_000 } };
/**
 * With a `--max-txn-ops` of 32, a worker with up to 24 slots competes only if the others start at most 4 jobs during
 * its round trip (docs/operations/capacity.md).
 */
const lowTxnLimit = { slots: 24, roundTripMs: (1_000 * 4) / perSecond };

export const shares: FleetWorkload = sharesIn('progress-shares');
export const listShares: FleetWorkload = { ...sharesIn('lists-progress-shares', 2), skipsShortRun: true };

function sharesIn(name: string, queueFormat?: 2): FleetWorkload {
  return {
    name,
    weight: 40,
    draw: (size, seed) => ({
      workload: name,
      seed,
      ttlMs: 10_000,
      clockRates: Array.from({ length: fleets[size].workers }, () => 1),
      lengthMs: joinMs + adaptMs + fleets[size].periodMs,
      faults: [],
    }),
    run: (world, plan) => runFleet(world, plan, queueFormat),
  };
}

async function runFleet(world: World, plan: Plan, queueFormat?: 2): Promise<Outcome> {
  const random = new Random(plan.seed ^ hashOf(plan.workload));
  const pick = <T>(choices: readonly T[]): T => choices[Math.floor(random.between(0, choices.length))]!;
  const sizes = pick([[50], [4, 4, 40], [8, 40, 100]]);
  const workers = plan.clockRates.map((_, i) => ({ name: `c${i}`, slots: sizes[i % sizes.length]! }));
  const slots = workers.reduce((total, worker) => total + worker.slots, 0);
  const handlerMs = (1_000 * slots) / perSecond;
  // A worker spends a few round trips between two jobs, which must not be most of its time.
  const maxRoundTripMs = Math.min(pick([40, 60, 100]), handlerMs / 8);
  const starts: Start[] = [];
  const batchWorkers = new Set<string>();
  const { changes } = new Dump(
    world,
    () => world.now(),
    () => {},
  );
  const errors: Violation[] = [];
  const onError = (error: unknown): void => void errors.push({ rule: 'error', what: inspect(error) });

  function open(holder: string, roundTripMs: number): { queue: Queue<number>; runtime: ProcessRuntime } {
    const peer = world.peer({ name: holder });
    const oneWayMs = [0.4 * roundTripMs, 0.6 * roundTripMs] as const;
    world.latency(peer, { requestMs: oneWayMs, replyMs: oneWayMs });
    const runtime = new ProcessRuntime(peer.runtime, random.split(hashOf(holder)));
    const options = { runtime, holder, sessionTtlMs: plan.ttlMs, process: { host: holder, pid: 1 } };
    const conclave = Conclave.over(peer.transport, options);
    return { queue: inQueueFormat({ queueFormat }, () => conclave.queue<number>('q')), runtime };
  }

  function work({ name: worker, slots: concurrency }: (typeof workers)[number]): Promise<void> {
    const mustBeNear = plan.configuration?.maxTxnOps !== undefined && concurrency <= lowTxnLimit.slots;
    const limitMs = mustBeNear ? lowTxnLimit.roundTripMs : maxRoundTripMs;
    const { queue, runtime } = open(worker, limitMs * random.between(0.25, 1));
    const handle = (jobs: readonly Delivery<number>[]): Promise<void> => {
      const ms = handlerMs * random.between(0.2, 1.8);
      for (const { value: job, id, fencingToken: token } of jobs)
        starts.push({ worker, job, id, token, at: world.now(), ms });
      return sleep(runtime, ms);
    };
    if (random.next() < 0.25) batchWorkers.add(worker);
    return batchWorkers.has(worker)
      ? queue.workBatches(handle, { concurrency: 2, maxBatchSize: concurrency / 2, onError })
      : queue.work((job) => handle([job]), { concurrency, onError });
  }

  const count = 2 * slots + (perSecond * plan.lengthMs) / 1_000;
  await world.run(
    open('producer', 0).queue.enqueueAll(Array.from({ length: count }, (_, value) => ({ value }))),
  );
  const startedAt = world.now();
  for (const [i, worker] of workers.entries()) {
    if (i === workers.length / 2) await world.advance(joinMs);
    work(worker).catch(onError);
  }
  await world.advance(plan.lengthMs - joinMs);
  const period = { from: startedAt + joinMs + adaptMs, to: world.now() };
  const ordered = queueFormat
    ? withFirstOffers(starts, changes)
    : withFirstClaims(starts, changes, batchWorkers);
  return {
    violations: [...errors, ...checkShares(workers, ordered, period)],
    traceHash: world.traceHash(),
    timeline: world.timeline(),
    entries: [],
    changes: [],
    ms: world.now(),
  };
}
