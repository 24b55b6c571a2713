/*
 * An operator decides on what a page showed some time ago. The data for that page therefore has an opaque version,
 * and a change that is given one applies only to that version: it checks the version of the keys that it reads, and
 * its transaction compares the revisions of those keys.
 */
import { ConflictError } from '../../base/errors.js';
import { removeAllExactlyOnce } from '../../core/commit/exactly-once.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { compare, type Op, remove } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { isUnfinished, type JobLocation, type NextRun } from './location.js';
import { attemptOf } from './records.js';

/**
 * An option for the dashboard, of `cancel`, `change`, `pause`, `resume`, `unschedule`, `deadLetters.retry` and
 * `deadLetters.drop`. If its target has another version, the call changes nothing and rejects with ConflictError.
 */
export const ifVersion: unique symbol = Symbol('ifVersion');

export interface Versioned {
  /** The value to pass as `ifVersion`. */
  readonly version: string;
}

export function expectedVersion(options: unknown): string | undefined {
  return Reflect.get(Object(options) as object, ifVersion) as string | undefined;
}

/** Changes with the job's state, value, options, attempt and pending next run, but not during an attempt. */
export function jobVersion(location: JobLocation): string {
  if (location.state === 'dead') return `dead.${location.modRevision}`;
  if (!isUnfinished(location)) return location.state;
  const { state, modRevision, bodyRevision, record, nextRun } = location;
  const run = state === 'running' ? [modRevision] : [bodyRevision, attemptOf(record), location.runAt ?? 0];
  return [state, ...run, nextRun?.modRevision ?? 0].join('.');
}

/** With this version, `cancel` drops only the pending next run. */
export function nextRunVersion({ modRevision }: NextRun): string {
  return `next.${modRevision}`;
}

export function isNextRunVersion(version: string | undefined): boolean {
  return version?.startsWith('next.') ?? false;
}

/** @throws ConflictError unless `expected` is undefined, or the version of the job or of its pending next run */
export function checkJobVersion(expected: string | undefined, location: JobLocation): void {
  if (expected === undefined) return;
  const { state, nextRun } = location;
  if (isNextRunVersion(expected)) {
    if (nextRun && nextRunVersion(nextRun) === expected) return;
    throw outdated(`The next run was ${nextRun ? 'replaced' : 'enqueued or canceled'}`);
  }
  if (jobVersion(location) === expected) return;
  if (state === 'absent' || state === 'completed' || state === 'cancelled')
    throw outdated('The job finished or was removed');
  if (state === 'dead')
    throw outdated(`The job was dead-lettered${expected.startsWith('dead.') ? ' again' : ''}`);
  throw outdated(expected.startsWith(`${state}.`) ? 'The job changed' : `The job became ${state}`);
}

/** @param event what happened, as the start of a sentence */
export function outdated(event: string): ConflictError {
  return new ConflictError(`${event} in the meantime. Nothing was changed. Check the current state first.`);
}

interface KeyToRemove {
  readonly key: string;
  readonly version: string | undefined;
  /** Throws unless the key, or its absence, has this version. */
  readonly check: (version: string, kv: KeyValue | undefined) => void;
  /** See `Removal.also`. */
  readonly also?: readonly Op[];
}

/** Deletes a key exactly once, and only at `version` if there is one. @returns false if it does not exist */
export async function removeKey(
  client: ClientContext,
  { key, version, check, also = [] }: KeyToRemove,
  signal: AbortSignal,
): Promise<boolean> {
  for (;;) {
    const [kv] = (await client.store.get(key, { signal })).kvs;
    if (version !== undefined) check(version, kv);
    if (!kv) return false;
    const isSame =
      version === undefined
        ? compare.createRevision(key, '=', kv.createRevision)
        : compare.modRevision(key, '=', kv.modRevision);
    const isRemoved = await removeAllExactlyOnce(client, { if: [isSame], then: [remove(key)], also }, signal);
    if (isRemoved || version === undefined) return isRemoved;
  }
}
