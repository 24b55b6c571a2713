import type { Delivery, NewSchedule, ScheduleOptions, Timing } from '../../../src/index.js';
import { loadCronParser } from '../../../src/queue/schedule/cron.js';
import { checkDrained } from '../history/jobs/check-operators.js';
import { checkUntilEmpty } from '../history/jobs/check-size.js';
import { checkTable } from '../history/jobs/check-table.js';
import { checkDeliveries } from '../history/jobs/check-workers.js';
import type { Payload } from '../history/jobs/payload.js';
import { Clocks } from '../history/limits/clocks.js';
import type { Violation } from '../history/record.js';
import {
  checkDefinitions,
  checkOccurrences,
  checkOmissions,
  firingsOf,
} from '../history/schedules/check-schedules.js';
import { historyOf } from './mixed-queue.js';
import { Actor, openQueue, retryOptions } from './mixed/actor.js';
import { start } from './mixed/consume.js';
import { drain } from './mixed/rounds.js';
import type { Evidence, Workload, WorkloadContext } from './workload.js';

// The import takes real time, so the first run that waited for it would differ from its replay.
await loadCronParser();

const policies = {
  all: { catchUp: 'all' },
  skip: { catchUp: 'all', overlap: 'skip' },
  last: { catchUp: 'last' },
  none: { catchUp: 'none', overlap: 'skip' },
  renamed: { catchUp: 'all' },
} as const satisfies Record<string, ScheduleOptions>;
type Name = keyof typeof policies;

const singles: readonly Name[] = ['all', 'skip'];
/** The lists that different versions of an application pass to `scheduleAll`. */
const lists: readonly (readonly Name[])[] = [['last', 'none'], ['none', 'renamed'], ['renamed']];
const timings: readonly Timing[] = [
  { everyMs: 1_000 },
  { cron: '*/1 * * * * *' },
  { cron: '*/2 * * * * *', timeZone: 'Asia/Kolkata' },
];

/** Schedules with every policy, which clients with skewed clocks keep redefining while they fire. */
// guarantees.md: schedule-once
// guarantees.md: schedule-set
// guarantees.md: schedule-catch-up
export const scheduledQueue: Workload = {
  name: 'scheduled-queue',
  weight: 10,
  latencyMs: 10,
  skewedShare: 0.3,
  sometimes: ['fired', 'skipped an overlap', 'caught up', 'omitted a missed occurrence', 'scheduleAll: ok'],

  async runRound(context) {
    const actor = actorOf(context);
    const soon = async (action: (actor: Actor) => Promise<void>): Promise<void> => {
      await context.pause(actor.pick([0, 0, 1_000]));
      await action(actor);
    };
    await Promise.all([
      soon(schedule),
      soon(actor.pick([schedule, scheduleAll, scheduleAll, unschedule])),
      work(actor),
    ]);
  },

  async finish(context) {
    const actor = actorOf(context);
    for (const name of Object.keys(policies)) await actor.queue.unschedule(name);
    await drain(actor);
  },

  check,

  reached: (evidence) =>
    firingsOf(historyOf(evidence)).map(({ due, enqueued }) => {
      if (enqueued.length === 0) return 'skipped an overlap';
      if (enqueued.length > 1) return 'caught up';
      return due.length > 1 ? 'omitted a missed occurrence' : 'fired';
    }),
};

/** Retains no outcomes, because a reserved id would hide an occurrence that fires twice. */
function actorOf(context: WorkloadContext): Actor {
  const queue = openQueue(context, { ...retryOptions, keepMs: 0 });
  return new Actor(context, { misusesApi: false, queue });
}

/** Returns one of a few definitions, which its tag identifies. Most have the run's timing, since a new one restarts the schedule. */
function definitionOf(actor: Actor, name: Name): NewSchedule<Payload> {
  const timing = ((actor.context.seed ?? 0) + Number(actor.withProbability(0.1))) % timings.length;
  const options = actor.pick([
    { priority: 0, attempts: 1 },
    { priority: 5, attempts: 2, group: 'a', backoff: { minMs: 500, maxMs: 1_000 } },
  ]);
  const value: Payload = { tag: `${name} ${timing} ${options.priority}`, via: 'enqueue', options };
  return { name, when: timings[timing]!, value, ...policies[name], ...options };
}

async function schedule(actor: Actor): Promise<void> {
  const { name, when, value, ...options } = definitionOf(actor, actor.pick(singles));
  await actor.call('schedule', { name, tags: [value.tag] }, () =>
    actor.queue.schedule(name, when, value, options),
  );
}

async function scheduleAll(actor: Actor): Promise<void> {
  const list = actor.pick(lists).map((name) => definitionOf(actor, name));
  const input = { set: 'app', tags: list.map(({ value }) => value.tag) };
  await actor.call('scheduleAll', input, () => actor.queue.scheduleAll(input.set, list));
}

async function unschedule(actor: Actor): Promise<void> {
  const name = actor.pick(Object.keys(policies));
  await actor.call('unschedule', { name, tags: [] }, () => actor.queue.unschedule(name));
}

/** Runs a worker for a few periods. Some of its jobs outlast a period. */
async function work(actor: Actor): Promise<void> {
  const stop = new AbortController();
  const options = {
    signal: stop.signal,
    concurrency: 2,
    drainTimeoutMs: 300,
    untilEmpty: actor.withProbability(0.3),
  };
  const handle = async (delivery: Delivery): Promise<void> => {
    start(actor, delivery, {});
    await actor.context.pause(actor.pick([0, 100, 1_500]));
    if (actor.withProbability(0.2)) throw new Error('the handler failed');
    actor.note('completing', { id: delivery.id, token: Number(delivery.fencingToken) });
  };
  await Promise.all([
    actor.call(
      'work',
      {},
      () => actor.queue.work(handle, options),
      () => ({ isEmpty: !stop.signal.aborted }),
    ),
    actor.context.pause(actor.pick([1_500, 3_000])).then(() => stop.abort()),
  ]);
}

function check(evidence: Evidence): Violation[] {
  if (!evidence.clocks) throw new Error('the workload scheduled-queue runs only in the simulation');
  const history = historyOf(evidence);
  return [
    ...checkOccurrences(history, new Clocks(history, evidence.clocks)),
    ...checkOmissions(history),
    ...checkDefinitions(history),
    ...checkUntilEmpty(history),
    ...history.timeline.violations,
    ...checkTable(history),
    ...checkDeliveries(history),
    ...checkDrained(history),
  ];
}
