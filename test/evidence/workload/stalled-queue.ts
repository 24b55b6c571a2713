import { checkClaims } from '../history/limits/check-claims.js';
import { Clocks, ordinaryLatencyMs } from '../history/limits/clocks.js';
import { type Defaults, StoredLimits } from '../history/limits/stored-limits.js';
import { historyOf } from './mixed-queue.js';
import { Actor, openQueue, queueName } from './mixed/actor.js';
import { completeAll } from './mixed/consume.js';
import { drain } from './mixed/rounds.js';
import type { Workload, WorkloadContext } from './workload.js';

const limits: Defaults = {
  groupConcurrency: 1,
  strictGroupOrder: false,
  groupRate: { max: 1, perMs: 1_000 },
};

/** Workers with skewed clocks and a keep-alive thread, which stall while a group uses all of its rate. */
export const stalledQueue: Workload = {
  name: 'stalled-queue',
  weight: 10,
  latencyMs: ordinaryLatencyMs,
  maxStallMs: 6_000,
  skewedShare: 1,
  leavesKeys: ['limits/', 'workers/limits', 'live/starts/'].map(
    (key) => `conclave/queue/${queueName}/${key}`,
  ),
  sometimes: ['stall'],

  async runRound(context) {
    const actor = actorOf(context);
    const stop = new AbortController();
    const enqueues = ['x', 'y'].map((id) =>
      actor.call('refill', {}, () =>
        actor.queue.enqueue(actor.payload('enqueue'), { id, reuseId: true, group: 'a' }),
      ),
    );
    const stopping = context.pause(1_500).then(() => stop.abort());
    await Promise.all([...enqueues, completeAll(actor, stop.signal), stopping]);
  },

  finish: (context) => drain(actorOf(context)),

  check(evidence) {
    if (!evidence.clocks) throw new Error('the workload stalled-queue runs only in the simulation');
    const history = historyOf(evidence);
    const clocks = new Clocks(history, evidence.clocks);
    return checkClaims(history, new StoredLimits(history.changes, history.prefix, limits), clocks);
  },
};

function actorOf(context: WorkloadContext): Actor {
  const queue = openQueue(context, limits);
  return new Actor(context, { misusesApi: false, limits, queue });
}
