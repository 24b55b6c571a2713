import {
  type Delivery,
  type JobStreamEvent,
  jobType,
  type Queue,
  type StandardSchema,
} from '../../../src/index.js';
import { checkJobEvents } from '../history/jobs/check-job-events.js';
import { rowsReached } from '../history/jobs/check-table.js';
import { checkTypes } from '../history/jobs/check-types.js';
import type { Payload } from '../history/jobs/payload.js';
import type { Json } from '../history/record.js';
import { inQueueFormat } from './client-context.js';
import { checkJobs, historyOf } from './mixed-queue.js';
import { Actor, queueName, retryOptions, sharedFlow, sharedIds } from './mixed/actor.js';
import { perform, settle, start, work } from './mixed/consume.js';
import { replace } from './mixed/produce.js';
import { act, drain } from './mixed/rounds.js';
import type { Workload, WorkloadContext } from './workload.js';

const asynchronous: StandardSchema<object> = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value) => Promise.resolve({ value: value as object }),
  },
};
const oldTypes = { mail: jobType() };
const newTypes = { ...oldTypes, resize: jobType(asynchronous) };

/** The actions of the mixed workload while a deploy adds a job type, and while clients stream the events of single jobs. */
export const typedQueue: Workload = {
  name: 'typed-queue',
  weight: 20,
  latencyMs: 10,
  sometimes: [
    'row deferUnknownType',
    'dispatched',
    ...['enqueued', 'started', 'progress', 'retrying', 'returned', 'completed', 'dead', 'cancelled'].map(
      (kind) => `event ${kind}`,
    ),
  ],

  async runRound(context) {
    const actor = new TypedActor(context);
    const stop = new AbortController();
    const acting = Promise.all([act(actor), act(actor), context.pause(600)]).finally(() => stop.abort());
    await Promise.all([
      acting,
      actor.pick([work, workByType])(actor, stop.signal),
      streamEvents(actor, stop.signal),
    ]);
  },

  finish: (context) => drain(new TypedActor(context)),

  check(evidence) {
    const history = historyOf(evidence);
    const namesOf = (client: string): string[] => Object.keys(typesOf(client));
    return [...checkTypes(history, namesOf), ...checkJobEvents(history), ...checkJobs(history)];
  },

  reached(evidence) {
    const history = historyOf(evidence);
    return [
      ...rowsReached(history).map((cause) => `row ${cause}`),
      ...history.notes('event').map(({ facts }) => `event ${facts['kind'] as string}`),
    ];
  },
};

/** The first slot has the new version from the start, and the others once their first process is replaced. */
function typesOf(client: string): typeof oldTypes {
  return client.startsWith('c0.') || !client.endsWith('.0') ? newTypes : oldTypes;
}

function openTypedQueue(context: WorkloadContext): Queue {
  const options = { ...retryOptions, types: typesOf(context.name) };
  return inQueueFormat(context, () => context.conclave.queue(queueName, options));
}

/** Gives each value one of the types that its client declares. */
class TypedActor extends Actor {
  constructor(context: WorkloadContext) {
    super(context, { misusesApi: false, queue: openTypedQueue(context) });
  }

  override payload(via: Payload['via']): Payload {
    return { ...super.payload(via), type: this.pick(Object.keys(typesOf(this.context.name))) };
  }
}

/** Runs a worker with one handler for each type, until `signal` aborts. */
async function workByType(actor: Actor, signal: AbortSignal): Promise<void> {
  const types = typesOf(actor.context.name);
  const handlerOf = (handler: string) => async (delivery: Delivery) => {
    const tag = start(actor, delivery, {});
    actor.note('dispatched', { handler, type: (delivery.value as Payload).type });
    for (let percent = 0; actor.withProbability(0.5); percent += 10) await delivery.progress(percent);
    await perform(actor, delivery, tag, 150);
    return settle(actor, delivery, tag);
  };
  const handlers = Object.fromEntries(Object.keys(types).map((name) => [name, handlerOf(name)]));
  const queue = openTypedQueue(actor.context);
  await actor.call('work', {}, () =>
    queue.work(handlers as never, { signal, concurrency: 2, drainTimeoutMs: 300 }),
  );
}

/** Records the events of a job, sometimes slowly, until its stream ends or `signal` aborts. */
async function streamEvents(actor: Actor, signal: AbortSignal): Promise<void> {
  const id = actor.pick([...sharedIds, ...sharedIds, ...sharedFlow]);
  const stream = actor.uniqueName();
  const consume = async (): Promise<boolean> => {
    try {
      for await (const event of actor.queue.events({ id, signal })) {
        actor.note('event', {
          stream,
          revision: Number(event.revision),
          kind: event.kind,
          detail: detailOf(event),
        });
        if (actor.withProbability(0.2)) await actor.context.pause(150);
      }
      return true;
    } catch (error) {
      if (error === signal.reason) return false;
      throw error;
    }
  };
  if (actor.withProbability(0.6)) await replace(actor, id);
  await actor.call('events', { id, stream }, consume, (hasEnded) => ({ hasEnded }));
}

function detailOf(event: JobStreamEvent): Json | undefined {
  if (event.kind === 'state') return event.job?.state ?? 'absent';
  if (event.kind === 'started') return Number(event.fencingToken);
  return event.kind === 'progress' ? (event.value as Json) : undefined;
}
