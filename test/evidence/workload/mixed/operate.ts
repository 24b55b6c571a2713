import type { JobsByState } from '../../../../src/index.js';
import type { Payload } from '../../history/jobs/payload.js';
import type { Facts } from '../../history/record.js';
import { type Actor, sharedFlow, sharedIds } from './actor.js';

type Listable = keyof JobsByState;

const unfinished: readonly Listable[] = ['ready', 'grouped', 'delayed', 'held', 'running'];

export async function cancel(actor: Actor): Promise<void> {
  await cancelJob(actor, await pickJob(actor, ['running', ...unfinished]));
}

export async function cancelJob(actor: Actor, id: string): Promise<void> {
  await actor.call('cancel', { id }, () => actor.queue.cancel(id), resultOf);
}

export async function change(actor: Actor): Promise<void> {
  const id = await pickJob(actor, ['ready', 'grouped', 'delayed', 'held']);
  const value = actor.withProbability(0.6) ? actor.payload('change') : undefined;
  const changes = {
    ...(value && { value }),
    ...((!value || actor.withProbability(0.3)) && { delayMs: actor.pick([0, 200]) }),
    ...(actor.withProbability(0.4) && { priority: actor.pick([0, 5, 9]) }),
  };
  await actor.call(
    'change',
    { id, tag: value?.tag },
    () => actor.queue.change(id, changes),
    (isStored) => ({ isStored }),
  );
}

export async function clear(actor: Actor): Promise<void> {
  await actor.call(
    'clear',
    {},
    () => actor.queue.clear(),
    (count) => ({ count }),
  );
}

export async function forceRelease(actor: Actor): Promise<void> {
  const id = await pickJob(actor, ['running']);
  await actor.call('forceRelease', { id }, () => actor.queue.forceRelease(id), resultOf);
}

export async function pauseBriefly(actor: Actor): Promise<void> {
  await actor.call('pause', {}, () => actor.queue.pause());
  await actor.context.pause(actor.integer(0, 400));
  await resume(actor);
}

export async function resume(actor: Actor): Promise<void> {
  await actor.call('resume', {}, () => actor.queue.resume());
}

/** Retries or drops the first dead letter. */
export async function handleDeadLetter(actor: Actor): Promise<void> {
  const { deadLetters } = actor.queue;
  const id = await actor.call('deadLetters', {}, async () => {
    for await (const letter of deadLetters.list()) return noteListed(actor, letter);
    return undefined;
  });
  if (id === undefined) return;
  if (actor.withProbability(0.6))
    await actor.call('retryDead', { id }, () => deadLetters.retry(id), resultOf);
  else await actor.call('dropDead', { id }, () => deadLetters.drop(id), resultOf);
}

/** Reads a shared job, and lists the jobs in some state. */
export async function read(actor: Actor): Promise<void> {
  const id = actor.pick(sharedIds);
  const job = await actor.call('get', { id }, () => actor.queue.get(id));
  if (job && 'value' in job) noteListed(actor, job);
  const added = ['waiting', 'dead', 'completed', 'cancelled'] as const;
  await list(actor, actor.pick(actor.withProbability(0.5) ? added : unfinished));
}

/** Returns the id of a job in one of these states, or a shared id. */
async function pickJob(actor: Actor, states: readonly Listable[]): Promise<string> {
  const ids = actor.withProbability(0.7) ? await list(actor, actor.pick(states)) : [];
  return actor.pick(ids.length > 0 ? ids : [...sharedIds, ...sharedFlow]);
}

async function list(actor: Actor, state: Listable): Promise<string[]> {
  const page = await actor.call('jobs', { state }, () => actor.queue.jobs({ state, limit: 5 }));
  const hasValues = !['completed', 'cancelled'].includes(state);
  return (page?.jobs ?? []).map((job) => (hasValues ? noteListed(actor, job) : job.id));
}

/** @returns the job's id */
function noteListed(actor: Actor, { id, value }: { readonly id: string; readonly value?: unknown }): string {
  actor.note('listed', { id, tag: (value as Payload | null | undefined)?.tag });
  return id;
}

function resultOf(result: string | boolean | undefined): Facts {
  return { result: String(result) };
}
