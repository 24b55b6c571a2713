import { ticketNameIn } from '../../../src/base/keys.js';
import type { Hold } from '../../../src/index.js';
import { textOf } from '../history/facts.js';
import { mutex as kind } from '../history/lock-kinds.js';
import type { Facts, Operation } from '../history/record.js';
import { indexEvidence, type CheckedWaitQueue, checkWaitQueues } from './check-wait-queues.js';
import { acquire, count, release, randomWait, expectedLockEvents, randomInt } from './locking.js';
import type { WorkloadContext, Workload } from './workload.js';

const names = ['a', 'b', 'c'] as const;

/**
 * Clients acquire overlapping sets of mutexes atomically, named in any order, and compete with clients that
 * acquire a single mutex.
 */
// guarantees.md: multi-lock-atomic
export const multiLock: Workload = {
  name: 'multi-lock',
  clients: 3,

  async runRound(context) {
    const some = drawNames(context);
    const on = some.join('+');
    const hold = await acquire<Hold>(context, on, {}, () => acquireAll(context, some));
    try {
      await count(context, on, hold, registerOf(some[randomInt(context, 0, some.length - 1)] ?? ''));
    } finally {
      await release(context, on, hold);
    }
  },

  sometimes: expectedLockEvents,

  check(evidence) {
    const indexed = indexEvidence(evidence);
    const waitQueues = names.map((name): CheckedWaitQueue => {
      const keyPrefix = `lock/${name}/`;
      const prefix = `${evidence.namespace}/${keyPrefix}`;
      const operations = indexed.operations.filter((each) => involves(each, name));
      return {
        kind,
        keyPrefix,
        operations: operations.map((each) => withTicketPrefix(each, prefix)),
        isPart: true,
      };
    });
    return checkWaitQueues(indexed, waitQueues);
  },
};

/** Draws a set of names in either order, because the order must not matter. */
function drawNames({ random }: WorkloadContext): string[] {
  const some = names.filter(() => random.next() < 0.6);
  if (random.next() < 0.5) some.reverse();
  return some.length > 0 ? some : ['a'];
}

async function acquireAll(context: WorkloadContext, some: readonly string[]): Promise<Hold | undefined> {
  const { conclave, random, signal } = context;
  const wait = randomWait(context);
  const [first = ''] = some;
  const lock = some.length === 1 ? conclave.mutex(first) : conclave.multiLock(some);
  return random.next() < 0.1 ? lock.tryAcquire({ signal }) : lock.acquire(wait);
}

function registerOf(name: string): string {
  return `app/${name}`;
}

/**
 * A multi-lock hold counts as a hold in each of its wait queues, but each write belongs to only one of them.
 */
function involves({ call, on, input }: Operation, name: string): boolean {
  if (call === 'write') return input['register'] === registerOf(name);
  return on.split('+').includes(name);
}

/**
 * Moves the keys of an operation to the given wait queue. A multi-lock's tickets have the same name in all of
 * them.
 */
function withTicketPrefix(operation: Operation, prefix: string): Operation {
  const move = (facts: Facts): Facts => {
    const key = textOf(facts, 'key');
    return key === '' ? facts : { ...facts, key: prefix + ticketNameIn(key) };
  };
  return { ...operation, input: move(operation.input), output: move(operation.output) };
}
