/*
 * A *stretch* is the unit that lists are made of: jobs at consecutive positions, which share a priority, a group and a
 * history. A *position* is a block and an index within it. A *block* is a revision that its writer has seen, and a
 * random part that keeps the blocks of different writers apart.
 */
import { hash } from 'node:crypto';
import { compareStrings } from '../../base/collections.js';
import type { ReleaseMessage } from '../../core/session/release-message.js';
import type { Crashes } from '../model/crashes.js';
import { idPrefixOf } from '../model/id-slices.js';
import { firstPositionOf, generatedMark, positionDigits, secretDigits } from '../model/names.js';

export interface Stretch {
  /** The position of the first job. */
  readonly position: string;
  /** The number of jobs. It is 1 unless they have a `seed`, and neither a group nor a due time. */
  readonly count: number;
  /** The secret from which the ids of the jobs follow. A stretch has either this or `name`. */
  readonly seed?: string | undefined;
  /** The last segment of the job's body key. */
  readonly name?: string | undefined;
  readonly priority: number;
  readonly group?: string | undefined;
  /** The create revision of the bodies. The stretch names no job whose body is missing or has another one. */
  readonly born: number;
  /** The revision at which the jobs joined their lane, which orders them. */
  readonly order: number;
  /** An upper bound on what claiming one of the jobs reads. */
  readonly bytes: number;
  /** The job's failures and crashes. It is set once the job has left a run, and so has a stored record. */
  readonly attemptsMade?: number | undefined;
  /** The crashes that count toward `maxCrashes`, if there are any, and the time of the latest. */
  readonly crashed?: Crashes | undefined;
  /** The job has a pointer to its list. */
  readonly isMoved?: true | undefined;
  /**
   * The `place` in the job's body is a key of format 1, as in every job that was converted or held. A process of 0.5
   * may wait for it or look for it there, so the job stores its outcome and has an `oldPointer`.
   */
  readonly hasOldPlace?: true | undefined;
  /** The wall-clock time before which the job must not start. */
  readonly dueAt?: number | undefined;
  /** The delay from which `dueAt` was computed, until a dispatcher has corrected it. */
  readonly delayMs?: number | undefined;
  /** No other job of the group starts before this one, whatever its priority or due time. */
  readonly isFirst?: true | undefined;
  /** The job was delayed after a crash, and does not go to the back once it is due. */
  readonly keepsPosition?: true | undefined;
  /** The worker that has made room for this suspect, and gets it before any other job. */
  readonly reservedBy?: string | undefined;
  /** For the first job of a group: the revision at which the group last had a turn. */
  readonly rank?: number | undefined;
  /** In a run: the job was canceled. */
  readonly cancel?: ReleaseMessage | undefined;
  /** In a run: the job was force-released, or its worker has given it up. Recovery removes it from the run. */
  readonly lost?: ReleaseMessage | true | undefined;
}

/** A stretch as it is stored. A missing revision is the create revision of the key. */
export type StoredStretch = Omit<Stretch, 'born' | 'order'> & {
  readonly born?: number | undefined;
  readonly order?: number | undefined;
};

/** The positions in one block. */
export const blockSize = 256;
export const revisionDigits = 12;
const blockDigits = positionDigits - 2;
const randomDigits = blockDigits - revisionDigits;
const secretsPerDigest = 4;

export function hex(value: number | bigint, digits: number): string {
  return value.toString(16).padStart(digits, '0');
}

/** @param random a result of `Runtime.id`. A higher one gives a later block, unless its low 56 bits wrap around. */
export function blockOf(revision: bigint, random: bigint): string {
  return hex(revision, revisionDigits) + hex(BigInt.asUintN(4 * randomDigits, random), randomDigits);
}

export function positionIn(block: string, index: number): string {
  return block + hex(index, 2);
}

export function blockIn(position: string): string {
  return position.slice(0, blockDigits);
}

function indexIn(position: string): number {
  return Number.parseInt(position.slice(blockDigits, blockDigits + 2), 16);
}

/** Returns the position of one of a stretch's jobs. */
export function positionAt({ position }: Pick<Stretch, 'position'>, offset: number): string {
  return offset === 0 ? position : positionIn(blockIn(position), indexIn(position) + offset);
}

/** Returns the names of a stretch's jobs. Each generated id ends with a secret, so that it reveals no other id. */
export function namesOf(stretch: Pick<Stretch, 'position' | 'count' | 'seed' | 'name'>): readonly string[] {
  const { position, count, seed, name } = stretch;
  if (name !== undefined) return [name];
  const block = blockIn(position);
  const start = idPrefixOf(block) + generatedMark + block;
  const first = indexIn(position);
  const names: string[] = [];
  let digest = '';
  for (let index = first; index < first + count; index++) {
    const part = index % secretsPerDigest;
    if (part === 0 || digest === '') digest = hash('sha256', `${seed}/${index - part}`);
    names.push(start + hex(index, 2) + digest.slice(part * secretDigits, (part + 1) * secretDigits));
  }
  return names;
}

/** Returns the names of the first job of a stretch, and of its last if that is another. */
export function endsOf(stretch: Stretch): readonly string[] {
  const first = namesOf(slice(stretch, 0, 1));
  return stretch.count > 1 ? [...first, ...namesOf(slice(stretch, stretch.count - 1))] : first;
}

/** Returns the offset of a job in a stretch, or -1. @param born the create revision of the job's body */
export function offsetOf(stretch: Stretch, name: string, born: number): number {
  if (stretch.born !== born) return -1;
  if (stretch.name !== undefined) return stretch.name === name ? 0 : -1;
  const position = firstPositionOf(name);
  if (position === undefined || blockIn(position) !== blockIn(stretch.position)) return -1;
  const offset = indexIn(position) - indexIn(stretch.position);
  return offset >= 0 && offset < stretch.count ? offset : -1;
}

/** Returns one job of some stretches as a stretch of its own. */
export function entryAmong(stretches: readonly Stretch[], name: string, born: number): Stretch | undefined {
  for (const stretch of stretches) {
    const offset = offsetOf(stretch, name, born);
    if (offset >= 0) return slice(stretch, offset, offset + 1);
  }
  return undefined;
}

/** Returns the jobs from one offset up to another. The result has no jobs if they are equal. */
export function slice(stretch: Stretch, from: number, to: number = stretch.count): Stretch {
  if (from === 0 && to === stretch.count) return stretch;
  return { ...stretch, position: positionAt(stretch, from), count: to - from };
}

export function countOf(stretches: readonly Stretch[]): number {
  let count = 0;
  for (const stretch of stretches) count += stretch.count;
  return count;
}

/** What orders a stretch among the waiting jobs. */
export type Ordered = Pick<Stretch, 'priority' | 'order' | 'position' | 'rank'>;

/** Compares two stretches in the order in which they are offered. */
export function inOrder(a: Ordered, b: Ordered): number {
  return (
    b.priority - a.priority ||
    (a.rank ?? a.order) - (b.rank ?? b.order) ||
    compareStrings(a.position, b.position)
  );
}
