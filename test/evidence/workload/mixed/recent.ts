import { overlay } from '../../../../src/base/overlay.js';
import { Queue } from '../../../../src/queue/queue.js';
import type { Store } from '../../../../src/store/store.js';
import { contextOf, inQueueFormat } from '../client-context.js';
import { type Actor, queueName } from './actor.js';

/** Longer than the delay of a trim and a request that times out. */
const quietMs = 15_000;

/** Reads or clears the finished jobs, in a run that uses `keepRecent`. */
export async function useRecent(actor: Actor): Promise<void> {
  if (actor.keepRecent === undefined) return;
  await actor.context.pause(actor.pick([0, 150, 300, 450]));
  await (actor.withProbability(0.3) ? clearFinished(actor) : listRecent(actor));
}

/** Waits until all trims have finished, in a run that uses `keepRecent`. */
export async function awaitQuiet(actor: Actor): Promise<void> {
  if (actor.context.keepRecent === undefined) return;
  await actor.context.pause(quietMs);
  actor.note('quiet', {});
}

async function listRecent(actor: Actor): Promise<void> {
  const state = actor.pick([undefined, 'completed', 'dead', 'cancelled'] as const);
  let after: string | undefined;
  do {
    const options = { state, after, limit: actor.pick([2, 5]) };
    const page = await actor.call(
      'recent',
      options,
      () => actor.queue.recent(options),
      ({ jobs, total, next }) => ({
        jobs: jobs.map((job) => `${job.state} ${job.id} ${job.finishedAt.getTime()}`),
        total,
        next,
      }),
    );
    after = page?.next;
  } while (after !== undefined);
}

/** Also notes the start of the call, which is the revision of its first read. etcd's history does not show reads. */
async function clearFinished(actor: Actor): Promise<void> {
  const client = contextOf(actor.context.conclave);
  const input = { name: actor.uniqueName(), olderThanMs: actor.pick([0, 0, 300]) };
  let start: number | undefined;
  let wallTime: number | undefined;
  const get: Store['get'] = async (...args) => {
    const result = await client.store.get(...args);
    if (start === undefined) {
      start = Number(result.header.revision);
      actor.note('clearing', { name: input.name, start, wallTime });
    }
    return result;
  };
  const observed = overlay(client, { store: overlay(client.store, { get }) });
  const queue = inQueueFormat(actor.context, () => new Queue(observed, queueName));
  await actor.call(
    'clearFinished',
    input,
    () => {
      wallTime = client.runtime.wallNow();
      return queue.clearFinished({ olderThanMs: input.olderThanMs });
    },
    (count) => ({ count }),
  );
}
