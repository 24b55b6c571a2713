// The backlogs of the benchmark, and the operations that it measures on each.
import { setTimeout as delay } from 'node:timers/promises';
import { compare, prefix, put } from 'conclave';
import { queueName } from './build.js';
import * as operations from './operations.js';

const { clear, enqueue, firstPage, inspect, limitedEnqueue, queueList, scrape, status, workerStart } =
  operations;
const batchSize = 2_000;
const day = 86_400_000;
/** The most that an operation with a goal may delay the lock, in plain counts. */
const atMost = 2;

const keysAt = (area) => prefix(`conclave/queue/${queueName}/${area}/`);
const count = (area) => (store) => store.get(keysAt(area), { countOnly: true });
/** Only a transaction that can write blocks other writes throughout. */
const compareReady = (store) =>
  store.txn({ if: [compare.createRevision(keysAt('ready'), '=', 0n)], then: [put('unreachable', '')] });

/** Each backlog runs on its own etcd. @type {Record<string, (rig: import('./rig.js').Rig) => Promise<void>>} */
export const backlogs = {
  async ready(rig) {
    const [afterBurst, idle] = [await producers(rig), await producers(rig)];
    await fill(rig);
    await rig.measure('Ready', [
      { title: '`enqueue` right after a burst of another process', run: afterBurst },
    ]);
    await rig.measureUnit(count('ready'));
    await rig.measureStall('A count of live keys', count('ready'));
    await rig.measureStall('A comparison over live keys', compareReady);
    await delay(rig.size.idleMs);
    const reads = [{ ...inspect, atMost }, { ...firstPage('ready'), atMost }, status, queueList, scrape];
    await rig.measure('Ready', [
      operations.nothing,
      { title: '`enqueue` by an idle producer', run: idle, atMost },
      ...reads,
      limitedEnqueue,
      workerStart,
    ]);

    await finish(rig);
    await rig.measureStall('A count of deleted keys', count('ready'));
    await rig.measure('Finished', [...reads, firstPage('completed'), workerStart, clear, limitedEnqueue]);
  },

  async delayed(rig) {
    await fill(rig, (index) => ({ delayMs: day + index }));
    await rig.measureUnit(count('delayed'));
    await rig.measure('Delayed', [inspect, firstPage('delayed'), status, workerStart]);
  },

  async grouped(rig) {
    const inGroup = () => ({ group: 'tenant' });
    await fill(rig, inGroup);
    await rig.measureUnit(count('group'));
    await rig.measure('In one group', [enqueue(inGroup), inspect, firstPage('grouped'), status, workerStart]);
  },

  async named(rig) {
    let next = 0;
    const named = () => ({ id: `user-${next++}` });
    await fill(rig, named);
    await rig.measureUnit(count('ready'));
    await rig.measure('Ready, named ids', [
      enqueue(named),
      inspect,
      firstPage('ready'),
      status,
      workerStart,
      clear,
    ]);
  },
};

/** The backlogs that an operation uses up, so that each version needs its own. */
export const unshared = ['named'];

async function fill({ current, size: { jobs } }, optionsOf = () => ({})) {
  const queue = await current.queue();
  for (let first = 0; first < jobs; first += batchSize) {
    const length = Math.min(batchSize, jobs - first);
    await queue.enqueueAll(Array.from({ length }, (_, i) => ({ value: first + i, ...optionsOf(first + i) })));
  }
}

/** Completes all jobs, and keeps their results. */
async function finish({ current }) {
  const client = await current.connect();
  await client.queue(queueName).work(() => 'done', { concurrency: 100, untilEmpty: true });
  await client.close();
}

/**
 * Lets a producer of each version and round enqueue a job now, because only its next enqueue can be outdated.
 *
 * @returns {Promise<import('./operations.js').Operation['run']>} measures that next enqueue
 */
async function producers({ builds, size }) {
  const queues = new Map();
  for (const build of Object.values(builds)) {
    queues.set(build, await Promise.all(Array.from({ length: size.rounds }, () => build.queue())));
    for (const queue of queues.get(build)) await queue.enqueue(0);
  }
  return (build, { measure }) => measure((round) => queues.get(build)[round].enqueue(0));
}
