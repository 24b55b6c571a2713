import { type Conclave, prefix } from '../../../src/index.js';
import { Random } from '../../../src/testing/random.js';
import { rowsReached } from '../history/jobs/check-table.js';
import type { JobHistory } from '../history/jobs/job-history.js';
import { checkClaims, checkQueueRate } from '../history/limits/check-claims.js';
import { checkGroupOrder } from '../history/limits/check-order.js';
import { checkPauses } from '../history/limits/check-pauses.js';
import { Clocks, ordinaryLatencyMs } from '../history/limits/clocks.js';
import { isSeal, StoredLimits } from '../history/limits/stored-limits.js';
import type { Violation } from '../history/record.js';
import { contextOf } from './client-context.js';
import { checkJobs, historyOf } from './mixed-queue.js';
import { Actor, openQueue, queueName, recentOption, retryOptions } from './mixed/actor.js';
import { completeAll, rate, receiveOne } from './mixed/consume.js';
import { drawDefaults, pauseScope, removeLimits, resumeScope, setLimits } from './mixed/limit.js';
import { enqueueAll } from './mixed/produce.js';
import { act, drain, runRound } from './mixed/rounds.js';
import type { Evidence, Workload, WorkloadContext } from './workload.js';

/** The mixed workload under limits that keep changing. */
export const limitedQueue: Workload = {
  name: 'limited-queue',
  weight: 10,
  latencyMs: ordinaryLatencyMs,
  skewedShare: 0.3,
  usesKeepRecent: true,
  sometimes: ['row readmit', 'row yieldSlot'],

  async runRound(context) {
    const { worker, producer } = actorsOf(context);
    const isProducer = context.name.startsWith('c2.');
    const soon = async (action: (actor: Actor) => Promise<void>): Promise<void> => {
      await context.pause(worker.integer(0, 500));
      await action(isProducer ? producer : worker.pick([worker, producer]));
    };
    await Promise.all([
      isProducer ? act(producer) : runRound(worker),
      !isProducer && worker.withProbability(0.3) && receiveOne(worker),
      soon(enqueueAll),
      soon(worker.pick([setLimits, setLimits, setLimits, pauseScope, pauseScope, resumeScope])),
    ]);
  },

  async finish(context) {
    const { worker } = actorsOf(context);
    await removeLimits(worker);
    await drain(worker);
    await awaitCleanup(worker);
  },

  check,
  reached: (evidence) => rowsReached(historyOf(evidence)).map((cause) => `row ${cause}`),
};

const opened = new WeakMap<Conclave, Record<'worker' | 'producer', Actor['queue']>>();

/** All workers have the same defaults, and each producer has its own. */
function actorsOf(context: WorkloadContext): Record<'worker' | 'producer', Actor> {
  const { conclave, random, seed = 0, keepRecent } = context;
  const limits = drawDefaults(new Random(seed));
  const queues = opened.get(conclave) ?? {
    worker: openQueue(context, { ...retryOptions, ...limits, ...recentOption(context, keepRecent) }),
    producer: openQueue(context, { ...retryOptions, ...drawDefaults(random), keepRecent }),
  };
  if (!opened.has(conclave)) context.note('limited', queueName, { defaults: JSON.stringify(limits) });
  opened.set(conclave, queues);
  const options = { misusesApi: false, limits };
  return {
    worker: new Actor(context, { ...options, queue: queues.worker }),
    producer: new Actor(context, { ...options, queue: queues.producer }),
  };
}

/** Keeps a worker running until the keys of limits are deleted, which takes up to two resyncs. */
async function awaitCleanup(actor: Actor): Promise<void> {
  const { conclave } = actor.context;
  const start = `${contextOf(conclave).namespace}/queue/${queueName}/`;
  const exists = async (name: string): Promise<boolean> =>
    (await conclave.store.get(prefix(start + name), { countOnly: true })).count > 0;
  // `workers/limits` stays while the workers have a group rate, and in format 2 as a part of the seal.
  const hasLeftovers = async (): Promise<boolean> =>
    (await Promise.all(['limits/', 'live/controls/', 'live/starts/'].map(exists))).includes(true) ||
    (!actor.limits?.groupRate && !(await exists('format/2')) && (await exists('workers/limits')));
  const stop = new AbortController();
  const working = completeAll(actor, stop.signal);
  for (let ms = 0; ms < 150_000 && (await hasLeftovers()); ms += 5_000) await actor.context.pause(5_000);
  stop.abort();
  await working;
}

function check(evidence: Evidence): Violation[] {
  const { seed = 0, clocks: settings } = evidence;
  if (!settings) throw new Error('the workload limited-queue runs only in the simulation');
  const history = historyOf(evidence);
  const defaults = drawDefaults(new Random(seed));
  const limits = new StoredLimits(history.changes, history.prefix, defaults);
  const clocks = new Clocks(history, settings);
  return [
    ...checkJobs(history),
    ...checkClaims(history, limits, clocks),
    ...(history.timeline.isListed
      ? []
      : [...checkQueueRate(history, { limits, clocks }, rate), ...checkGroupOrder(history)]),
    ...checkPauses(history, limits, clocks),
    ...checkCleanup(history, defaults),
  ];
}

function checkCleanup(history: JobHistory, { groupRate }: ReturnType<typeof drawDefaults>): Violation[] {
  const latest = new Map(
    history.changes
      .filter((change) => !isSeal(change))
      .map(({ key, type }) => [key.slice(history.prefix.length), type]),
  );
  if (groupRate) latest.delete('workers/limits'); // the workers still have a limit
  return [...latest]
    .filter(
      ([key, type]) =>
        type === 'put' && /^(limits\/|live\/(controls|starts)\/|workers\/(limits|paused)$)/.test(key),
    )
    .map(([key]) => ({ rule: 'leftover', what: `${key} remains after all limits were removed` }));
}
