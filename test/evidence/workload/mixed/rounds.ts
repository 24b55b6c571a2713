import { prefix, toText } from '../../../../src/index.js';
import { listKey } from '../../history/jobs/listed-keys.js';
import { listIn } from '../../history/jobs/stretches.js';
import { type Actor, queueName } from './actor.js';
import { completeAll, work } from './consume.js';
import {
  cancel,
  change,
  clear,
  forceRelease,
  handleDeadLetter,
  pauseBriefly,
  read,
  resume,
} from './operate.js';
import { insertRow, readRows, relay } from './outbox.js';
import { enqueue, enqueueAll, enqueueFlow, replace } from './produce.js';
import { awaitQuiet, useRecent } from './recent.js';

type Action = (actor: Actor) => Promise<void>;

const weights: readonly (readonly [Action, number])[] = [
  [enqueue, 4],
  [enqueueAll, 1],
  [enqueueFlow, 3],
  [replace, 6],
  [insertRow, 1],
  [cancel, 3],
  [change, 3],
  [clear, 1],
  [forceRelease, 2],
  [pauseBriefly, 1],
  [resume, 1],
  [handleDeadLetter, 3],
  [read, 1],
];
const actions = weights.flatMap(([action, weight]) => Array.from({ length: weight }, () => action));

/** Runs a few concurrent actions, beside a worker and sometimes an outbox relay. */
export async function runRound(actor: Actor): Promise<void> {
  const stop = new AbortController();
  const services = [
    work(actor, stop.signal),
    ...(actor.withProbability(0.15) ? [relay(actor, stop.signal)] : []),
  ];
  const acting = Promise.all([
    act(actor),
    act(actor),
    act(actor),
    useRecent(actor),
    actor.context.pause(500),
  ]).finally(() => stop.abort());
  await Promise.all([acting, ...services]);
}

/** Runs one random action. There are few distinct delays, so that actions often start at the same instant. */
export async function act(actor: Actor): Promise<void> {
  await actor.context.pause(actor.pick([0, 150, 300]));
  await actor.pick(actions)(actor);
}

/** Completes all jobs and drops the dead letters. Gives up after 150 s, which outlasts any clock jump. */
export async function drain(actor: Actor): Promise<void> {
  const stop = new AbortController();
  await resume(actor);
  const hasRows = async (): Promise<boolean> => (await readRows(actor, 1)).length > 0;
  const services = [
    completeAll(actor, stop.signal),
    ...((await hasRows()) ? [relay(actor, stop.signal)] : []),
  ];
  for (let waitedMs = 0, pauseMs = 100; waitedMs < 150_000; pauseMs = Math.min(2 * pauseMs, 10_000)) {
    await actor.context.pause(pauseMs);
    waitedMs += pauseMs;
    await actor.call(
      'dropDead',
      {},
      () => actor.queue.deadLetters.dropAll(),
      (count) => ({ count }),
    );
    if (await hasRows()) continue;
    if (await isEmpty(actor)) break;
  }
  stop.abort();
  await Promise.all(services);
  await awaitQuiet(actor);
}

/** In format 2, it also requires that the workers have dropped the entries that outlived their jobs. */
export async function isEmpty({ queue, context }: Actor): Promise<boolean> {
  const { ready, delayed, grouped, held, dead, running } = await queue.inspect();
  if (ready + delayed + grouped + held + dead + running.length > 0) return false;
  if (context.queueFormat === undefined) return true;
  const start = `${context.conclave.namespace}/queue/${queueName}/`;
  const { kvs } = await context.conclave.store.get(prefix(start));
  return !kvs.some(({ key, value }) => {
    const name = toText(key).slice(start.length);
    return name.startsWith('held/') || (listKey.test(name) && listIn(toText(value)).stretches.length > 0);
  });
}
