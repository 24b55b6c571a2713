import { type WaitQueueFolder, waitQueuePrefix, type NameOrPath, placeText } from '../../base/keys.js';
import { WaitQueue, type WaitQueueSpec } from './wait-queue.js';
import {
  divide,
  type HoldersAndWaiters,
  dividePermits,
  noOlderTicket,
  readersShare,
  type WaitQueueContents,
} from './rules.js';

/**
 * The kinds of primitives that can be listed, asked to release or force-released. Each is named after the
 * `Conclave` method that creates it.
 */
export type WaitQueueKind = 'mutex' | 'rwLock' | 'semaphore' | 'election';

interface Traits {
  /** The key segment after the namespace. */
  readonly folder: WaitQueueFolder;
  /** The location of the tickets, relative to the prefix of the wait queue. */
  readonly tickets: string;
  readonly divide: (contents: WaitQueueContents) => HoldersAndWaiters;
  /** Describes the kind in messages. */
  readonly title: string;
  /** See `WaitQueueSpec`. False for elections, because a leader identifies its successor by ticket key. */
  readonly reusesNames: boolean;
}

const byOrder: Traits['divide'] = (contents) => divide(noOlderTicket, contents);
const byMode: Traits['divide'] = (contents) => divide(readersShare, contents);

/** A multi-lock has no kind of its own, because it uses the wait queues of mutexes. */
export const waitQueueKinds: Readonly<Record<WaitQueueKind, Traits>> = {
  mutex: { folder: 'lock', tickets: '', divide: byOrder, title: 'mutex', reusesNames: true },
  rwLock: { folder: 'rw', tickets: '', divide: byMode, title: 'read/write lock', reusesNames: true },
  semaphore: {
    folder: 'semaphore',
    tickets: 't/',
    divide: dividePermits,
    title: 'semaphore',
    reusesNames: true,
  },
  election: { folder: 'election', tickets: '', divide: byOrder, title: 'election', reusesNames: false },
};

/** @throws TypeError for an unknown kind */
export function checkKind(kind: WaitQueueKind): WaitQueueKind {
  if (Object.hasOwn(waitQueueKinds, kind)) return kind;
  throw new TypeError(`kind must be one of ${Object.keys(waitQueueKinds).join(', ')}`);
}

/** @throws TypeError, RangeError for an invalid name or path */
export function waitQueueOf(
  namespace: string,
  kind: WaitQueueKind,
  place: NameOrPath,
  spec: Partial<WaitQueueSpec> = {},
): WaitQueue {
  const { folder, title } = waitQueueKinds[kind];
  const prefix = waitQueuePrefix(namespace, folder, place);
  // In a `{ path }` election, the ticket's value belongs to the user.
  const recordsHeldSince = kind !== 'election' || typeof place === 'string';
  return waitQueueAt(kind, { prefix, title: `${title} ${placeText(place)}`, recordsHeldSince, ...spec });
}

export function waitQueueAt(kind: WaitQueueKind, spec: WaitQueueSpec): WaitQueue {
  const { tickets, reusesNames } = waitQueueKinds[kind];
  return new WaitQueue({
    ticketPrefix: spec.prefix + tickets,
    reusesNames,
    isReleasableByKey: true,
    ...spec,
  });
}
