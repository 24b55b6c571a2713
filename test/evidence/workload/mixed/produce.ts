import type { Enqueued, EnqueueOptions } from '../../../../src/index.js';
import type { Payload } from '../../history/jobs/payload.js';
import { type Actor, sharedFlow, sharedIds } from './actor.js';
import { clear } from './operate.js';

/** Slightly below the largest value that `enqueue` accepts. */
const largeBytes = 899_000;

/** Enqueues a job with a generated id, a new id, or an id that other jobs have used. */
export async function enqueue(actor: Actor): Promise<void> {
  const isReuse = actor.withProbability(0.25);
  const id = isReuse ? actor.pick(sharedIds) : actor.pick([undefined, actor.uniqueName(), ...sharedIds]);
  const payload = actor.payload(isReuse ? 'reuseId' : 'enqueue', paddingOf(actor, largeBytes));
  await enqueueOne(actor, payload, { ...(id !== undefined && { id }), reuseId: isReuse, ...delayOf(actor) });
}

/** Enqueues a batch, whose values rarely add up to the size limit of a transaction. */
export async function enqueueAll(actor: Actor): Promise<void> {
  const bytes = paddingOf(actor, largeBytes / 3);
  const values = Array.from({ length: 3 }, () => actor.payload('enqueue', bytes));
  const enqueuing = actor.queue.enqueueAll(values.map((value) => ({ value, ...value.options })));
  await recordBatch(actor, values, enqueuing);
}

/** Enqueues a flow with new ids, or the shared flow again. */
export async function enqueueFlow(actor: Actor): Promise<void> {
  const reuseId = actor.withProbability(0.6);
  const ids = reuseId ? sharedFlow : sharedFlow.map(() => actor.uniqueName());
  const jobs = ids.map((id, i) => {
    const value = actor.payload(reuseId ? 'reuseId' : 'enqueue');
    const after = ids.slice(0, i).filter(() => actor.withProbability(0.8));
    const dependentsIfFailed = actor.pick(['hold', 'fail', 'run'] as const);
    return { id, value, ...value.options, ...delayOf(actor), after, reuseId, dependentsIfFailed };
  });
  await recordBatch(
    actor,
    jobs.map(({ value }) => value),
    actor.queue.enqueueFlow(jobs),
  );
}

/** Replaces a job several times without awaiting the calls. If that leaves a pending next run, awaits or clears it. */
export async function replace(
  actor: Actor,
  id: string = actor.pick([...sharedIds, ...sharedIds, ...sharedFlow]),
): Promise<void> {
  const values = Array.from({ length: actor.pick([1, 1, 3]) }, () => actor.payload('replace'));
  const results = await Promise.all(
    values.map((value) => {
      const delay = delayOf(actor);
      const hasMaxWait = 'delayMs' in delay && actor.withProbability(0.5);
      return enqueueOne(actor, value, { id, replace: true, ...delay, ...(hasMaxWait && { maxWaitMs: 500 }) });
    }),
  );
  if (results.at(-1)?.reason !== 'running') return;
  if (actor.withProbability(0.2)) return clear(actor);
  await actor.call(
    'waitFor',
    { id, tag: values.at(-1)?.tag },
    () => actor.queue.waitFor<string>(id, { timeoutMs: 400 }),
    (end) => ({ tag: end.state === 'completed' ? end.result : undefined }),
  );
}

export function enqueueOne(
  actor: Actor,
  value: Payload,
  options: EnqueueOptions,
): Promise<Enqueued | undefined> {
  return actor.call(
    'enqueue',
    { id: options.id?.toString(), tag: value.tag, via: value.via },
    () => actor.queue.enqueue(value, { ...value.options, ...options }),
    ({ created }) => ({ isStored: created }),
  );
}

export async function recordBatch(
  actor: Actor,
  values: readonly Payload[],
  results: Promise<readonly Enqueued[]>,
): Promise<void> {
  const calls = values.map(({ tag, via }, i) =>
    actor.call(
      'enqueue',
      { tag, via, isBatch: true },
      () => results,
      (all) => ({ isStored: all[i]?.created }),
    ),
  );
  await Promise.all(calls);
}

function delayOf(actor: Actor): { readonly delayMs?: number } {
  return actor.withProbability(0.3) ? { delayMs: actor.integer(1, 400) } : {};
}

/** Large values are rare because they are slow. */
function paddingOf(actor: Actor, bytes: number): number {
  return actor.misusesApi && actor.withProbability(0.004) ? bytes : 0;
}
