import { type LineFolder, linePrefix, type Place, placeText } from '../../base/keys.js';
import { Line, type LineSpec } from './wait-queue.js';
import {
  divide,
  type LineDivision,
  dividePermits,
  noOlderTicket,
  readersShare,
  type LineContents,
} from './rules.js';

/**
 * The kinds of primitives that can be listed, asked to release or force-released. Each is named after the
 * `Conclave` method that creates it.
 */
export type LineKind = 'mutex' | 'rwLock' | 'semaphore' | 'election';

interface Traits {
  /** The key segment after the namespace. */
  readonly folder: LineFolder;
  /** The location of the tickets, relative to the prefix of the wait queue. */
  readonly tickets: string;
  readonly divide: (contents: LineContents) => LineDivision;
  /** Describes the kind in messages. */
  readonly title: string;
  /** See `LineSpec`. False for elections, because a leader identifies its successor by ticket key. */
  readonly reusesNames: boolean;
}

const byOrder: Traits['divide'] = (contents) => divide(noOlderTicket, contents);
const byMode: Traits['divide'] = (contents) => divide(readersShare, contents);

/** A multi-lock has no kind of its own, because it uses the wait queues of mutexes. */
export const lineKinds: Readonly<Record<LineKind, Traits>> = {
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
export function checkKind(kind: LineKind): LineKind {
  if (Object.hasOwn(lineKinds, kind)) return kind;
  throw new TypeError(`kind must be one of ${Object.keys(lineKinds).join(', ')}`);
}

/** @throws TypeError, RangeError for an invalid name or path */
export function lineOf(namespace: string, kind: LineKind, place: Place, spec: Partial<LineSpec> = {}): Line {
  const { folder, title } = lineKinds[kind];
  const prefix = linePrefix(namespace, folder, place);
  // In a `{ path }` election, the ticket's value belongs to the user.
  const recordsHeldSince = kind !== 'election' || typeof place === 'string';
  return lineAt(kind, { prefix, title: `${title} ${placeText(place)}`, recordsHeldSince, ...spec });
}

export function lineAt(kind: LineKind, spec: LineSpec): Line {
  const { tickets, reusesNames } = lineKinds[kind];
  return new Line({ ticketPrefix: spec.prefix + tickets, reusesNames, isReleasableByKey: true, ...spec });
}
