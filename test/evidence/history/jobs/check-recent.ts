import { isDeepStrictEqual } from 'node:util';
import { numberOf, textOf } from '../facts.js';
import type { Facts, Violation } from '../record.js';
import {
  clearingsOf,
  existsAt,
  finishedStates,
  floorChangesOf,
  mayHaveDeleted,
  outcomesOf,
  type RecordKey,
  recordsOf,
  revisionIn,
} from './finished-keys.js';
import { describe, isInProgress, type JobHistory } from './job-history.js';
import { isUnfinished } from './snapshot.js';
import type { Transition } from './timeline.js';

/** How long after a crash a delayed request of that process can arrive. */
const lateRequestMs = 5_000;

/** Checks the records of `keepRecent`, and the results of `recent`. */
export function checkRecent(history: JobHistory): Violation[] {
  const records = recordsOf(history);
  return [
    ...checkContents(history, records),
    ...checkFinishes(history, records),
    ...checkFloors(history, records),
    ...checkDeletions(history, records),
    ...checkBound(history, records),
    ...checkPages(history, records),
  ];
}

/** Checks that a record is written in the revision that finishes its job, and describes that finish. */
function checkContents(history: JobHistory, records: readonly RecordKey[]): Violation[] {
  const outcomes = outcomesOf(history);
  return records.flatMap(({ key, id, state, json, written: { revision } }) => {
    const finish = history.transitionsOf(id).find((each) => each.revision === revision && isFinish(each));
    if (!finish)
      return [{ rule: 'record', what: `${key} was written at revision ${revision}, without a finish` }];
    const { before, after } = finish;
    const { payload, options } = before.content ?? {};
    // A dead letter has counted its last attempt.
    const { failures = 0, crashes = 0 } = after.state === 'dead' ? after.record : before.record;
    const expected: Readonly<Record<string, unknown>> = {
      state: outcomeOf(finish),
      value: payload?.padding === undefined ? payload : undefined,
      isValueOmitted: payload?.padding === undefined ? undefined : true,
      attempts: failures + crashes + Number(before.state === 'running' && after.state !== 'dead'),
      group: options?.group,
      enqueuedAt: options?.enqueuedAt,
      result: outcomes.find((each) => each.id === id && each.written.revision === revision)?.json['result'],
    };
    const wrong = [
      ...Object.keys(expected).filter((name) => !isDeepStrictEqual(json[name], expected[name])),
      ...(state === outcomeOf(finish) ? [] : ['list']),
    ];
    if (wrong.length === 0) return [];
    return [{ rule: 'record', what: `${describe(finish)} has a record with the wrong ${wrong.join(', ')}` }];
  });
}

/** Checks that a finish has one record if its process has the option, and none otherwise. */
function checkFinishes(history: JobHistory, records: readonly RecordKey[]): Violation[] {
  return history.timeline.transitions.filter(isFinish).flatMap((finish) => {
    const { id, revision, at } = finish;
    const count = records.filter((each) => each.id === id && each.written.revision === revision).length;
    const options = optionsOfFinishers(history, finish);
    // The process knew the job's previous transition, and built its request afterwards.
    const previous = history
      .transitionsOf(id)
      .findLast((each) => each.revision < revision && !mayGoUnnoticed(each, finish));
    const floor = floorChangesOf(history, outcomeOf(finish)).findLast((each) => each.revision < revision);
    const mayBeBeyondFloor = floor !== undefined && revisionIn(floor.value) >= (previous?.revision ?? 0);
    const mayBeOverQuota = history.faults.mayBeOverQuota({ from: previous?.at ?? 0, to: at });
    const isRequired = options.length > 0 && !options.includes(0) && !mayBeBeyondFloor && !mayBeOverQuota;
    if (count >= Number(isRequired) && count <= Number(options.some((each) => each > 0))) return [];
    const what = `${describe(finish)} has ${count} records, with a keepRecent of ${options.join(' or ')}`;
    return [{ rule: 'record-count', what }];
  });
}

/** A worker settles its job whether or not it has seen a cancel request or a next run. */
function mayGoUnnoticed({ before, after }: Transition, finish: Transition): boolean {
  if (finish.before.token === undefined || before.state !== 'running' || after.state !== 'running')
    return false;
  return (
    before.isCancelRequested !== after.isCancelRequested || !isDeepStrictEqual(before.nextRun, after.nextRun)
  );
}

/** Checks that no record lies at or beyond its floor, where nothing would read or delete it. */
function checkFloors(history: JobHistory, records: readonly RecordKey[]): Violation[] {
  return finishedStates.flatMap((state) => {
    const floors = floorChangesOf(history, state);
    const isBeyond = ({ name, written, ended }: RecordKey): boolean =>
      floors.some(
        ({ revision, value }) =>
          name >= value && Math.max(revision, written.revision) < (ended?.revision ?? Infinity),
      );
    return [
      ...floors
        .filter(({ type, value }, i) => type === 'delete' || value > (floors[i - 1]?.value ?? value))
        .map(({ key, revision }) => `${key} moved back at revision ${revision}`),
      ...records
        .filter((each) => each.state === state && isBeyond(each))
        .map(({ key }) => `${key} lies beyond the floor`),
    ].map((what) => ({ rule: 'record-floor', what }));
  });
}

/** Checks that a record stays until it is cleared, or until the smallest `keepRecent` of newer ones exist. */
function checkDeletions(history: JobHistory, records: readonly RecordKey[]): Violation[] {
  const smallest = Math.min(...[...optionsOf(history).values()].filter((each) => each > 0));
  const clearings = clearingsOf(history);
  const isCleared = (record: RecordKey): boolean => clearings.some((each) => mayHaveDeleted(each, record));
  return records.flatMap((record) => {
    const { key, state, name, ended } = record;
    if (!ended || isCleared(record)) return [];
    // A trim may have counted a record that was cleared before the trim's deletion arrived.
    const newer = records.filter(
      (each) =>
        each.state === state &&
        each.name < name &&
        each.written.revision < ended.revision &&
        (existsAt(each, ended.revision) || isCleared(each)),
    );
    if (newer.length >= smallest) return [];
    const what = `${key} was deleted at revision ${ended.revision}, beside only ${newer.length} newer records`;
    return [{ rule: 'record-kept', what }];
  });
}

/**
 * Checks that a quiet queue has at most twice the largest `keepRecent` of records per outcome. If the last writer
 * crashed, the trim waits for the next writer, or for maintenance with the option. A record does not name its
 * writer, so any crash counts that a request may have outlived.
 */
function checkBound(history: JobHistory, records: readonly RecordKey[]): Violation[] {
  const [quiet] = history.notes('quiet');
  const lastAt = Math.max(...records.map(({ written }) => written.at));
  const mayMissTrim = history.faults.mayHaveCrashed({ from: lastAt - lateRequestMs, to: Infinity });
  if (!quiet || mayMissTrim) return [];
  const largest = Math.max(...optionsOf(history).values());
  return finishedStates.flatMap((state) => {
    const { length } = records.filter(
      (each) => each.state === state && (each.ended?.at ?? Infinity) > quiet.at,
    );
    if (length <= 2 * largest) return [];
    return [
      {
        rule: 'record-bound',
        what: `${length} ${state} records remain, with a keepRecent of up to ${largest}`,
      },
    ];
  });
}

/** Checks that each page of `recent` shows the records at one revision during the call. */
function checkPages(history: JobHistory, records: readonly RecordKey[]): Violation[] {
  const changes = records.flatMap(({ written, ended }) => (ended ? [written, ended] : [written]));
  return history.calls('recent').flatMap((call) => {
    const { id, input, output, outcome, invokedAt, returnedAt } = history.faults.backdate(call);
    if (outcome !== 'ok') return [];
    const revisionsUntil = (time: number): number[] =>
      changes.filter(({ at }) => at < time).map((each) => each.revision);
    const first = Math.max(0, ...revisionsUntil(invokedAt));
    const isShown = (revision: number): boolean =>
      revision >= first && isDeepStrictEqual(pageAt(records, revision, input), output);
    if ([first, ...revisionsUntil(returnedAt)].some(isShown)) return [];
    return [
      { rule: 'record-page', what: `${id} ${JSON.stringify(input)} returned ${JSON.stringify(output)}` },
    ];
  });
}

function pageAt(records: readonly RecordKey[], revision: number, options: Facts): Facts {
  const limit = numberOf(options, 'limit');
  const all = records.filter(
    (each) => existsAt(each, revision) && each.state === (options['state'] ?? each.state),
  );
  const remaining = all.filter(({ name }) => name > textOf(options, 'after'));
  return {
    jobs: remaining
      .slice(0, limit)
      .map(({ state, id, json }) => `${state} ${id} ${Math.trunc(numberOf(json, 'at'))}`),
    total: all.length,
    next: remaining.length > limit ? remaining[limit - 1]?.name : undefined,
  };
}

/** The removal of a waiting job, by `clear` or over quota, is not a finish. */
function isFinish(transition: Transition): boolean {
  return isUnfinished(transition.before) && finishedStates.includes(outcomeOf(transition));
}

/** A job with a generated id and no result completes without a retained outcome. */
function outcomeOf({ before, after }: Transition): string {
  return before.state === 'running' && after.state === 'absent' ? 'completed' : after.state;
}

/** Returns the `keepRecent` of each process. */
function optionsOf(history: JobHistory): Map<string, number> {
  return new Map(history.notes('keepRecent').map(({ client, facts }) => [client, numberOf(facts, 'value')]));
}

/** Returns the `keepRecent` of each process that may have finished a job. Any process may run maintenance. */
function optionsOfFinishers(history: JobHistory, { id, at, before, after }: Transition): number[] {
  const isFinisher = (client: string): boolean => {
    if (before.token !== undefined) return client === before.record.holder?.name;
    if (before.state === 'running' || after.state === 'dead') return true;
    return history
      .calls('cancel')
      .some((call) => call.client === client && call.input['id'] === id && isInProgress(call, at));
  };
  return [...optionsOf(history)].flatMap(([client, value]) => (isFinisher(client) ? [value] : []));
}
