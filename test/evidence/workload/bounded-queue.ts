import { sleep } from '../../../src/base/runtime.js';
import { type Delivery, isConclaveError, type NewJob } from '../../../src/index.js';
import { Random } from '../../../src/testing/random.js';
import { numberOf } from '../history/facts.js';
import { checkBulkChanges, expiredLettersOf } from '../history/jobs/check-bulk.js';
import { checkDeadKept } from '../history/jobs/check-dead-kept.js';
import { checkFull, checkMaxSize, checkUntilEmpty } from '../history/jobs/check-size.js';
import { checkDueTimes, checkTimeouts } from '../history/jobs/check-times.js';
import type { Payload } from '../history/jobs/payload.js';
import type { Violation } from '../history/record.js';
import { contextOf } from './client-context.js';
import { checkJobs, historyOf } from './mixed-queue.js';
import { Actor, openQueue, retryOptions, sharedIds } from './mixed/actor.js';
import { completeAll, perform, settle, start } from './mixed/consume.js';
import { enqueueFlow } from './mixed/produce.js';
import { isEmpty } from './mixed/rounds.js';
import type { Evidence, Workload, WorkloadContext } from './workload.js';

const timeoutMs = 250;

/** A queue that fills, whose dead letters expire, and that operators clear by group and age. */
// guarantees.md: dead-letters-kept
export const boundedQueue: Workload = {
  name: 'bounded-queue',
  weight: 20,
  latencyMs: 10,
  skewedShare: 0.2,
  sometimes: [
    'full',
    'emptied',
    'hung',
    'changed a due time',
    'expired a dead letter',
    'clear by scope',
    'retryDead by scope',
    'dropDead by scope',
  ],

  async runRound(context) {
    const actor = actorOf(context);
    const soon = async (actions: readonly ((actor: Actor) => Promise<void>)[]): Promise<void> => {
      await context.pause(actor.pick([0, 150, 300]));
      await actor.pick(actions)(actor);
    };
    await Promise.all([
      soon([enqueue, enqueueFlow]),
      soon([enqueue, enqueue, postpone]),
      soon([clear, retryAll, dropAll]),
      soon([workUntilEmpty]),
    ]);
  },

  finish: (context) => drain(actorOf(context)),
  check,

  reached(evidence) {
    const history = historyOf(evidence);
    const scoped = history.operations.filter(
      ({ input, output }) => ('group' in input || 'latest' in input) && numberOf(output, 'count') > 0,
    );
    return [
      ...scoped.map(({ call }) => `${call} by scope`),
      ...history.calls('change').flatMap(({ output }) => (output['isStored'] ? 'changed a due time' : [])),
      ...expiredLettersOf(history).map(() => 'expired a dead letter'),
      ...history.calls('work').flatMap(({ output }) => (output['isEmpty'] ? 'emptied' : [])),
    ];
  },
};

/** The options on which all clients of a run agree. */
function optionsOf(seed = 0): { maxSize: number; keepDeadMs: number; reuseId: boolean } {
  const random = new Random(seed);
  const pick = <T>(...choices: readonly T[]): T => choices[Math.floor(random.between(0, choices.length))]!;
  return { maxSize: pick(3, 5, 8), keepDeadMs: pick(0, 1_000, 3_000, Infinity), reuseId: pick(true, false) };
}

function actorOf(context: WorkloadContext): Actor {
  const queue = openQueue(context, {
    ...retryOptions,
    ...optionsOf(context.seed),
    timeoutMs,
  });
  return new Actor(context, { misusesApi: false, queue });
}

/** Enqueues up to three jobs atomically. The first may have an id that other jobs have used. */
async function enqueue(actor: Actor): Promise<void> {
  const id = actor.pick([undefined, ...sharedIds]);
  const reuses = id !== undefined && optionsOf(actor.context.seed).reuseId;
  const jobs = [
    { id, ...jobOf(actor, reuses ? 'reuseId' : 'enqueue') },
    ...Array.from({ length: actor.integer(0, 2) }, () => jobOf(actor, 'enqueue')),
  ];
  const enqueuing = actor.queue.enqueueAll(jobs).catch((error: unknown) => {
    // etcd's own limits have the same code.
    if (isConclaveError(error, 'RESOURCE_EXHAUSTED') && error.message.includes('maxSize'))
      for (const { value } of jobs) actor.note('full', { tag: value.tag });
    throw error;
  });
  const calls = jobs.map(({ value: { tag, via } }, i) =>
    actor.call(
      'enqueue',
      { tag, via },
      () => enqueuing,
      (all) => ({ isStored: all[i]?.created }),
    ),
  );
  await Promise.all(calls);
}

function jobOf(actor: Actor, via: Payload['via']): NewJob<Payload> {
  const payload = actor.payload(via);
  const options = { ...payload.options, attempts: actor.pick([1, 1, 2]), backoff: { minMs: 20, maxMs: 100 } };
  return { value: { ...payload, options }, ...options, delayMs: actor.pick([0, 0, 600]) };
}

async function postpone(actor: Actor): Promise<void> {
  const input = { id: actor.pick(sharedIds), runAt: Math.floor(actor.wallNow()) + 500 };
  const change = (): Promise<boolean> => actor.queue.change(input.id, { runAt: input.runAt });
  await actor.call('change', input, change, (isStored) => ({ isStored, wallNow: actor.wallNow() }));
}

function clear(actor: Actor): Promise<void> {
  return changeInBulk(actor, 'clear', (scope) => actor.queue.clear(scope));
}

function dropAll(actor: Actor): Promise<void> {
  return changeInBulk(actor, 'dropDead', (scope) => actor.queue.deadLetters.dropAll(scope));
}

async function retryAll(actor: Actor): Promise<void> {
  const scope = groupOf(actor);
  await actor.call(
    'retryDead',
    scope,
    () => actor.queue.deadLetters.retryAll(scope),
    (count) => ({ count }),
  );
}

async function changeInBulk(
  actor: Actor,
  name: string,
  change: (scope: { group?: string; olderThanMs: number }) => Promise<number>,
): Promise<void> {
  const group = groupOf(actor);
  const olderThanMs = actor.pick([0, 100, 400]);
  const input = { ...group, ...(olderThanMs > 0 && { latest: actor.wallNow() - olderThanMs }) };
  await actor.call(
    name,
    input,
    () => change({ ...group, olderThanMs }),
    (count) => ({ count }),
  );
}

function groupOf(actor: Actor): { readonly group?: string } {
  return actor.pick([{}, { group: 'a' }]);
}

/** Runs a worker whose jobs often fail, until the queue is empty or some time has passed. */
async function workUntilEmpty(actor: Actor): Promise<void> {
  const stop = new AbortController();
  const isBatched = actor.withProbability(0.25);
  const options = { untilEmpty: true, signal: stop.signal, concurrency: 2, drainTimeoutMs: 300 };
  const handle = async (delivery: Delivery): Promise<unknown> => {
    const tag = start(actor, delivery, { isBatched });
    if (actor.withProbability(0.1)) await hang(actor, delivery);
    await perform(actor, delivery, tag, 100);
    if (actor.withProbability(0.3)) throw new Error('the handler failed');
    return settle(actor, delivery, tag);
  };
  const handleBatch = async ([delivery]: readonly Delivery[]): Promise<void> => {
    await handle(delivery!);
  };
  const work = (): Promise<void> =>
    isBatched
      ? actor.queue.workBatches(handleBatch, {
          ...options,
          maxBatchSize: 1,
          drain: actor.withProbability(0.5),
        })
      : actor.queue.work(handle, options);
  await Promise.all([
    actor.call('work', {}, work, () => ({ isEmpty: !stop.signal.aborted })),
    actor.context.pause(actor.pick([300, 800])).then(() => stop.abort()),
  ]);
}

/** Waits until a little before or after the job's timeout, and notes whether that has aborted the handler. */
async function hang(actor: Actor, delivery: Delivery): Promise<void> {
  const { runtime } = contextOf(actor.context.conclave);
  const limitMs = (delivery.value as Payload).options.timeoutMs ?? timeoutMs;
  const [since, pauseMs] = [runtime.now(), limitMs + actor.pick([-10, 10])];
  await sleep(runtime, pauseMs);
  const { aborted: isAborted } = delivery.signal;
  const isTimeout = isConclaveError(delivery.signal.reason, 'WAIT_TIMEOUT');
  actor.note('hung', {
    id: delivery.id,
    limitMs,
    pauseMs,
    elapsedMs: runtime.now() - since,
    isAborted,
    isTimeout,
  });
}

/** Completes all jobs, and drops the dead letters unless they expire. Gives up after 150 s, which outlasts any clock jump. */
async function drain(actor: Actor): Promise<void> {
  const stop = new AbortController();
  const working = completeAll(actor, stop.signal);
  for (let waitedMs = 0, pauseMs = 100; waitedMs < 150_000; pauseMs = Math.min(2 * pauseMs, 10_000)) {
    await actor.context.pause(pauseMs);
    waitedMs += pauseMs;
    if (optionsOf(actor.context.seed).keepDeadMs === Infinity)
      await actor.call(
        'dropDead',
        {},
        () => actor.queue.deadLetters.dropAll(),
        (count) => ({ count }),
      );
    if (await isEmpty(actor)) break;
  }
  stop.abort();
  await working;
}

function check(evidence: Evidence): Violation[] {
  const { maxSize, keepDeadMs } = optionsOf(evidence.seed);
  const history = historyOf(evidence);
  return [
    ...checkMaxSize(history, maxSize),
    ...checkFull(history, maxSize),
    ...checkUntilEmpty(history),
    ...checkBulkChanges(history),
    ...checkDeadKept(history, keepDeadMs),
    ...checkDueTimes(history),
    ...checkTimeouts(history),
    ...checkJobs(history),
  ];
}
