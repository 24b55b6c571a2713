/** The programs that the processes of a fleet run. They act rarely, because each call could hide a stall. */
import type { Actor } from '../mixed/actor.js';
import { pauseScope, resumeScope, setLimits } from '../mixed/limit.js';
import {
  cancel,
  change,
  clear,
  forceRelease,
  handleDeadLetter,
  pauseBriefly,
  resume,
} from '../mixed/operate.js';
import { insertRow, relay } from '../mixed/outbox.js';
import { enqueue, enqueueAll, enqueueFlow, replace } from '../mixed/produce.js';
import { type FleetProcess, openQueue, openQueueAsCli, openQueueAsProducer } from './process.js';
import { poll, type TimedPayload, work } from './workers.js';

type Action = (actor: Actor, process: FleetProcess) => Promise<void>;

const weights: readonly (readonly [Action, number])[] = [
  [enqueueBurst, 8],
  [enqueue, 4],
  [enqueueAll, 2],
  [enqueueFlow, 3],
  [(actor) => replace(actor), 3],
  [schedule, 1],
  [relayRow, 1],
  [cancel, 2],
  [change, 2],
  [clear, 1],
  [forceRelease, 1],
  [pauseBriefly, 1],
  [resume, 1],
  [handleDeadLetter, 2],
];
const actions = weights.flatMap(([action, weight]) => Array.from({ length: weight }, () => action));
const limitActions: readonly Action[] = [
  resumeScope,
  ...[setLimits, setLimits, setLimits],
  ...[pauseScope, pauseScope],
  ...[enqueueBurst, enqueueBurst, enqueueBurst],
];

/** Runs workers on most queues, and sometimes makes a call. Shuts down gracefully once `deploy` resolves. */
export async function runService(process: FleetProcess, deploy: Promise<void>): Promise<void> {
  const { conclave, random } = process;
  const stop = new AbortController();
  const queues = process.queues.map((spec) => ({ spec, actor: openQueue(process, spec) }));
  const working = Promise.all(
    queues
      .filter(({ spec }) => !spec.isOnlyPolled)
      .flatMap(({ spec, actor }) =>
        Array.from({ length: actor.pick([0, 1, 1, 1, 1, 2]) }, () => work(process, spec, actor, stop.signal)),
      ),
  );
  const keepActing = async (actor: Actor): Promise<void> => {
    for (;;) {
      await process.pause(actor.integer(0, 8_000));
      if (process.signal.aborted || conclave.stopping.aborted) return;
      await act(actor, process);
    }
  };
  const shutDown = async (): Promise<void> => {
    await deploy;
    if (random.next() < 0.6) return conclave.shutdown({ drainTimeoutMs: 2_000, onDrain: () => working });
    stop.abort();
    if (random.next() < 0.5) await working;
    await conclave.close();
  };
  const closed = shutDown();
  await Promise.race([
    closed,
    Promise.all([closed, working, ...queues.map(({ actor }) => keepActing(actor))]),
  ]);
}

/** Makes one call or polls a queue, and closes immediately, as a cron script or a command of the CLI does. */
export async function runScript(process: FleetProcess): Promise<void> {
  const { queues, random, conclave } = process;
  const spec = queues[Math.floor(random.between(0, queues.length))]!;
  if (!spec.rate && random.next() < (spec.isOnlyPolled ? 0.5 : 0.1))
    await poll(process, spec, openQueue(process, spec));
  else {
    const open = spec.hasLimits ? openQueueAsProducer : openQueue;
    const actor = random.next() < 0.5 ? open(process, spec) : openQueueAsCli(process, spec);
    await act(actor, process);
  }
  await conclave.close();
}

/** Replaces one job as fast as it can, with the same kind of options in every process. */
export async function keepReplacing(process: FleetProcess): Promise<void> {
  const spec = process.queues[0]!;
  const actor = openQueueAsCli(process, spec);
  const delay = process.queues.length === 1 && { delayMs: 100, maxWaitMs: 600 };
  while (!process.signal.aborted) {
    const value = actor.payload('replace');
    await actor.call('debounce', {}, () =>
      actor.queue.enqueue(value, { id: 'contended', replace: true, ...delay }),
    );
    await process.pause(actor.integer(0, 10));
  }
}

function act(actor: Actor, process: FleetProcess): Promise<void> {
  return actor.pick(actor.limits && actor.withProbability(0.6) ? limitActions : actions)(actor, process);
}

/** Enqueues jobs with the same options, which succeed unless one of them is a poison job. */
async function enqueueBurst(actor: Actor, { maxJobMs }: FleetProcess): Promise<void> {
  const options = {
    ...(actor.withProbability(actor.limits ? 0.8 : 0.5) && {
      group: actor.pick(['a', 'b', actor.limits ? 'a' : 'c']),
    }),
    ...(actor.withProbability(0.2) && { runAt: Math.floor(actor.wallNow()) + actor.integer(0, 1_500) }),
  };
  const durations = actor.pick([[0, 5], [5, 5, 5, 600], [100, 300], [maxJobMs]]);
  const jobs = Array.from({ length: actor.pick([1, 2, 4, 8]) }, () => {
    const value: TimedPayload = {
      ...actor.payload('enqueue'),
      ms: actor.pick(durations),
      isPoison: actor.withProbability(0.08),
    };
    return { value, ...options };
  });
  await actor.call('burst', {}, () => actor.queue.enqueueAll(jobs));
}

async function relayRow(actor: Actor): Promise<void> {
  const stop = new AbortController();
  await insertRow(actor);
  await Promise.all([relay(actor, stop.signal), actor.context.pause(100).then(() => stop.abort())]);
}

async function schedule(actor: Actor): Promise<void> {
  const when = { everyMs: actor.integer(1_000, 3_000) };
  const options = actor.withProbability(0.5) ? { group: 'a' } : {};
  await actor.call('schedule', {}, () => actor.queue.schedule('s', when, actor.payload('enqueue'), options));
}
