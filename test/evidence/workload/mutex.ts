import { delayKey } from '../../../src/base/keys.js';
import type { LockOptions } from '../../../src/index.js';
import { checkDelays } from '../history/invariants/delays.js';
import * as kinds from '../history/lock-kinds.js';
import { indexEvidence, type CheckedWaitQueue, checkWaitQueues } from './check-wait-queues.js';
import { acquire, count, release, randomWait, expectedLockEvents } from './locking.js';
import type { WorkloadContext, Workload } from './workload.js';

/** Most rounds use the first mutex. */
const names = ['m', 'delayed'] as const;
type Name = (typeof names)[number];
const delayMs = 300;
export const optionsOf: Readonly<Record<Name, LockOptions>> = { m: {}, delayed: { lockDelayMs: delayMs } };

/** Counters protected by mutexes. Every read and write is guarded by the hold. */
// guarantees.md: one-holder
// guarantees.md: guarded-writes
export const mutex: Workload = {
  name: 'mutex',

  async runRound(context) {
    const { random } = context;
    const name = random.next() < 0.8 ? 'm' : 'delayed';
    // Two tasks of one process queue locally.
    const tasks = random.next() < 0.2 ? 2 : 1;
    const ends = await Promise.allSettled(Array.from({ length: tasks }, () => round(context, name)));
    for (const end of ends) if (end.status === 'rejected') throw end.reason;
  },

  sometimes: [...expectedLockEvents, 'ticket.requeued', 'release requested'],

  check(evidence) {
    const indexed = indexEvidence(evidence);
    const waitQueues = names.map((name): CheckedWaitQueue => {
      const operations = indexed.operations.filter(({ on }) => on === name);
      return { kind: kinds.mutex, keyPrefix: `lock/${name}/`, operations, positions: 'shared' };
    });
    const marker = delayKey(indexed.namespace, `${indexed.namespace}/lock/delayed/`);
    return [
      ...checkWaitQueues(indexed, waitQueues),
      ...checkDelays(indexed.changes, indexed.lifetimes, { marker, delayMs }),
    ];
  },
};

async function round(context: WorkloadContext, name: Name): Promise<void> {
  const lock = context.conclave.mutex(name, optionsOf[name]);
  if (context.random.next() < 0.05) {
    await context.call('requestRelease', name, {}, () => context.conclave.requestRelease('mutex', name));
    return;
  }
  const isTry = context.random.next() < 0.1;
  const wait = randomWait(context);
  const tries = isTry || wait.timeoutMs === 0;
  const hold = await acquire(context, name, { tries }, () =>
    isTry ? lock.tryAcquire({ signal: wait.signal }) : lock.acquire(wait),
  );
  hold.releaseRequested.addEventListener('abort', () => context.note('release requested', name), {
    once: true,
  });
  try {
    await count(context, name, hold, `app/${name}`);
  } finally {
    await release(context, name, hold);
  }
}
