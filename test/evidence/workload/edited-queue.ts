import { type Delivery, type JobChange, toText } from '../../../src/index.js';
import { checkBulkChanges } from '../history/jobs/check-bulk.js';
import { checkChanges } from '../history/jobs/check-producers.js';
import type { JobHistory } from '../history/jobs/job-history.js';
import type { Payload } from '../history/jobs/payload.js';
import { grouped } from './grouped.js';
import { checkJobs, historyOf } from './mixed-queue.js';
import { Actor } from './mixed/actor.js';
import { complete, settle, start } from './mixed/consume.js';
import { cancelJob, clear } from './mixed/operate.js';
import { enqueueOne, recordBatch } from './mixed/produce.js';
import { drain } from './mixed/rounds.js';
import type { Workload } from './workload.js';

/** The ids of the latest batch, so that all clients edit the same jobs. */
const batchKey = 'app/edited';

/**
 * Near and distant clients change, replace, cancel and clear the jobs of large batches with generated ids, while workers
 * take those jobs from the front. Each batch is one stretch in format 2.
 */
export const editedQueue: Workload = {
  name: 'edited-queue',
  weight: 40,
  clients: 3,
  latencyMs: 20,
  farShare: 0.6,
  usesKeepRecent: true,

  async runRound(context) {
    const actor = new Actor(context, { misusesApi: false });
    const stop = new AbortController();
    const editing = async (): Promise<void> => {
      if (actor.withProbability(0.3)) await enqueueBatch(actor);
      for (let bursts = actor.integer(1, 3); bursts > 0; bursts--) await editBatch(actor);
    };
    const clearing = async (): Promise<void> => {
      await context.pause(actor.integer(0, 400));
      if (actor.withProbability(0.1)) await clear(actor);
    };
    const acting = Promise.all([editing(), clearing(), context.pause(600)]).finally(() => stop.abort());
    await Promise.all([acting, work(actor, stop.signal)]);
  },

  finish: (context) => drain(new Actor(context, { misusesApi: false })),

  check(evidence) {
    const history = historyOf(evidence);
    return [...checkJobs(history), ...checkChanges(history), ...checkBulkChanges(history)];
  },

  reached: (evidence) => reached(historyOf(evidence)),
};

async function enqueueBatch(actor: Actor): Promise<void> {
  const options = { priority: 0, attempts: 2 };
  const values = Array.from({ length: actor.pick([4, 12, 30]) }, (): Payload => ({
    tag: actor.uniqueName(),
    via: 'enqueue',
    options,
  }));
  const enqueuing = actor.queue.enqueueAll(values.map((value) => ({ value, ...options })));
  await recordBatch(actor, values, enqueuing);
  await actor.call('publish', {}, async () => {
    const ids = (await enqueuing).map(({ id }) => id);
    await actor.context.conclave.store.put(batchKey, ids.join());
  });
}

/** Edits a few jobs concurrently. Most calls prefer the later jobs, which are more likely to be waiting. */
async function editBatch(actor: Actor): Promise<void> {
  await actor.context.pause(actor.pick([0, 50, 200]));
  const found = await actor.call('read', {}, () => actor.context.conclave.store.get(batchKey));
  if (!found?.kvs[0]) return;
  const all = toText(found.kvs[0].value).split(',');
  const ids = all.slice(actor.integer(0, all.length / 2));
  const edit = (): Promise<unknown> =>
    actor.pick([change, change, replace, replace, cancelJob])(actor, actor.pick(ids));
  await Promise.all(Array.from({ length: actor.pick([1, 1, 3, 8]) }, edit));
}

function change(actor: Actor, id: string): Promise<unknown> {
  const value = actor.payload('change');
  const priority = actor.pick([0, 5]);
  const delayMs = actor.pick([0, 200]);
  const changes = actor.pick<JobChange<Payload>>([
    { value },
    { value },
    { value, priority },
    { priority },
    { delayMs },
  ]);
  return actor.call(
    'change',
    { id, tag: changes.value?.tag, priority: changes.priority },
    () => actor.queue.change(id, changes),
    (isStored) => ({ isStored }),
  );
}

function replace(actor: Actor, id: string): Promise<unknown> {
  const delay = actor.pick([{}, {}, { delayMs: 200 }]);
  return enqueueOne(actor, actor.payload('replace'), { id, replace: true, ...delay });
}

/** Runs a worker that needs a few round trips of a distant client for a batch. */
async function work(actor: Actor, signal: AbortSignal): Promise<void> {
  const concurrency = actor.pick([0, 1, 1, 2, 4]);
  const maxMs = actor.pick([30, 100, 300]);
  const handle = async (delivery: Delivery): Promise<unknown> => {
    const tag = start(actor, delivery, {});
    await actor.context.pause(actor.integer(0, maxMs));
    return (actor.withProbability(0.8) ? complete : settle)(actor, delivery, tag);
  };
  if (concurrency > 0)
    await actor.call('work', {}, () =>
      actor.queue.work(handle, { signal, concurrency, drainTimeoutMs: 300 }),
    );
}

function reached({ changes, timeline, prefix }: JobHistory): string[] {
  const edits = timeline.transitions.filter(
    ({ before, after }) =>
      before.state === 'ready' && after.content && after.content.fingerprint !== before.content?.fingerprint,
  );
  const transactions = grouped(changes, ({ revision }) => String(revision));
  return [...grouped(edits, ({ revision }) => String(revision))].flatMap(([revision, { length }]) => {
    const count = (start: string): number =>
      transactions.get(revision)?.filter(({ type, key }) => type === 'put' && key.startsWith(prefix + start))
        .length ?? 0;
    const states = {
      'split a stretch in three': count('live/ready/') >= 3,
      'edited an offer': count('live/assigned/') > 0,
      'edits shared a transaction': length > 1 && count('live/moves') > 0,
      'edited the new front of a list': count('live/duplicate/') > 0,
    };
    return Object.entries(states).flatMap(([state, isReached]) => (isReached ? state : []));
  });
}
