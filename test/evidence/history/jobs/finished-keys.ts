/** Decodes the records of `keepRecent` and the calls of `clearFinished`, without the library's code. */
import { numberOf, parseFacts } from '../facts.js';
import type { Change, Facts, Operation } from '../record.js';
import { isInProgress, type JobHistory } from './job-history.js';

/** One version of a record or of a retained outcome. */
export interface FinishedKey {
  /** The key, without the queue's prefix. */
  readonly key: string;
  readonly id: string;
  readonly json: Facts;
  readonly written: Change;
  /** The change that deleted or overwrote it. */
  ended?: Change;
}

export interface RecordKey extends FinishedKey {
  readonly state: string;
  /** The position and the id. Newer records have smaller names. */
  readonly name: string;
}

/** A call of `clearFinished` whose first read has returned. */
export interface Clearing extends Operation {
  /** The revision of that read. */
  readonly start: number;
  /** The time of the call, by the caller's wall clock. */
  readonly wallTime: number;
}

export const finishedStates: readonly string[] = ['completed', 'dead', 'cancelled'];

export function outcomesOf(history: JobHistory): FinishedKey[] {
  return versionsOf(history, /^(result|cancelled)\//);
}

/** Returns the records, sorted by name. */
export function recordsOf(history: JobHistory): RecordKey[] {
  return versionsOf(history, /^recent\/(?!floor\/)/)
    .map((each) => {
      const [, state = '', ...name] = each.key.split('/');
      return { ...each, state, name: name.join('/') };
    })
    .sort((a, b) => (a.name < b.name ? -1 : 1));
}

export function floorChangesOf({ changes, prefix }: JobHistory, state: string): Change[] {
  return changes.filter(({ key }) => key === `${prefix}recent/floor/${state}`);
}

/** Returns the revision in a name: the latest that its writer knew. */
export function revisionIn(name: string): number {
  return Number(BigInt.asUintN(64, ~BigInt(`0x${name.slice(0, 16)}`)));
}

export function existsAt({ written, ended }: FinishedKey, revision: number): boolean {
  return written.revision <= revision && revision < (ended?.revision ?? Infinity);
}

export function clearingsOf(history: JobHistory): Clearing[] {
  return history.notes('clearing').flatMap(({ facts }) =>
    history
      .calls('clearFinished')
      .filter(({ input }) => input['name'] === facts['name'])
      .map((call) => ({ ...call, start: numberOf(facts, 'start'), wallTime: numberOf(facts, 'wallTime') })),
  );
}

/** Returns whether a key was deleted during a call that selects it by its revision and age. */
export function mayHaveDeleted(clearing: Clearing, { json, written, ended }: FinishedKey): boolean {
  const olderThanMs = numberOf(clearing.input, 'olderThanMs');
  const isOldEnough = olderThanMs === 0 || clearing.wallTime - numberOf(json, 'at') >= olderThanMs;
  const isSelected = written.revision <= clearing.start && isOldEnough;
  return isSelected && ended?.type === 'delete' && isInProgress(clearing, ended.at);
}

function versionsOf({ changes, prefix }: JobHistory, pattern: RegExp): FinishedKey[] {
  const all: FinishedKey[] = [];
  const latest = new Map<string, FinishedKey>();
  for (const change of changes) {
    const key = change.key.slice(prefix.length);
    if (!change.key.startsWith(prefix) || !pattern.test(key)) continue;
    const previous = latest.get(key);
    if (previous) previous.ended ??= change;
    if (change.type === 'delete') continue;
    const id = decodeURIComponent(key.slice(key.lastIndexOf('/') + 1));
    const version = { key, id, json: parseFacts(change.value), written: change };
    latest.set(key, version);
    all.push(version);
  }
  return all;
}
