import { isDeepStrictEqual } from 'node:util';
import { describe, type JobHistory } from '../jobs/job-history.js';
import { isUnfinished } from '../jobs/snapshot.js';
import type { Transition } from '../jobs/timeline.js';
import type { Clocks } from '../limits/clocks.js';
import type { Facts, Violation } from '../record.js';
import { statesDuring } from '../states.js';
import {
  occurrencesUntil,
  type ScheduleWrite,
  scheduleWritesOf,
  type StoredSchedule,
} from './stored-schedules.js';

const maxCatchUp = 100;

/** A write that advances a schedule past some occurrences. */
export interface Firing {
  readonly write: ScheduleWrite;
  /** The schedule before the write. */
  readonly schedule: StoredSchedule;
  /** The ids of the jobs of those occurrences, in order. */
  readonly due: readonly string[];
  readonly enqueued: readonly Transition[];
}

export function firingsOf(history: JobHistory): Firing[] {
  const arrivals = arrivalsOf(history);
  return scheduleWritesOf(history).flatMap((write) => {
    const [before, after] = [write.previous?.schedule, write.schedule];
    if (!before || !after || !isDeepStrictEqual(before.timing, after.timing)) return [];
    const due = occurrencesUntil(before, after.upTo).map(
      (time) => `${write.name}@${new Date(time).toISOString()}`,
    );
    const enqueued = arrivals.filter(({ id, revision }) => revision === write.revision && due.includes(id));
    return due.length > 0 ? { write, schedule: before, due, enqueued } : [];
  });
}

/** Checks that each job belongs to a due occurrence of a stored schedule, has its value, and is its only job. */
export function checkOccurrences(history: JobHistory, clocks: Clocks): Violation[] {
  const firings = firingsOf(history);
  const fired = new Set<string>();
  return arrivalsOf(history).flatMap((arrival) => {
    const violation = (what: string): Violation => ({
      rule: 'occurrence',
      what: `${describe(arrival)} ${what}`,
    });
    const firing = firings.find(({ enqueued }) => enqueued.includes(arrival));
    if (!firing) return violation('was enqueued without advancing a schedule past it');
    const occurrence = `${firing.write.createRevision} ${arrival.id}`;
    if (fired.has(occurrence)) return violation('fired again');
    fired.add(occurrence);
    if (Date.parse(arrival.id.split('@')[1] ?? '') > clocks.latestWall(arrival.at))
      return violation('fired early');
    const hasValue = isDeepStrictEqual(arrival.after.content?.payload, firing.schedule.job.value);
    return hasValue ? [] : violation('has the value of another definition');
  });
}

/** Checks which of the due occurrences fire. The periods must be so short that the latest is never a minute late. */
export function checkOmissions(history: JobHistory): Violation[] {
  const firings = firingsOf(history);
  return firings.flatMap(({ write, schedule, due, enqueued }) => {
    const isSkipping = schedule.overlap === 'skip';
    const earlier = firings.filter(
      ({ write: { name, createRevision, revision } }) =>
        isSkipping &&
        name === write.name &&
        createRevision === write.createRevision &&
        revision < write.revision,
    );
    const overlaps = earlier.some((each) =>
      each.enqueued.some(({ id }) => isUnfinishedAt(history, id, write.revision)),
    );
    // The decision to skip was made at some time since the previous write.
    const maySkip = earlier.some((each) =>
      each.due.some((id) => isUnfinishedAt(history, id, write.previous?.revision ?? 0)),
    );
    const violation = (what: string): Violation => ({
      rule: 'omitted',
      what: `at revision ${write.revision}, schedule ${write.name} ${what}`,
    });
    if (enqueued.length > 0 && overlaps) return violation('fired beside an earlier job');
    if (enqueued.length === 0 && maySkip) return [];
    // A deleted schedule of the same name may have left a job with the id of an occurrence.
    const isFree = (id: string): boolean =>
      (history.transitionsOf(id).findLast(({ revision }) => revision < write.revision)?.after.state ??
        'absent') === 'absent';
    const expected = due.slice(schedule.catchUp === 'all' && !isSkipping ? -maxCatchUp : -1).filter(isFree);
    const ids = enqueued.map(({ id }) => id);
    return isDeepStrictEqual(ids, expected)
      ? []
      : violation(`fired [${ids.join()}] instead of [${expected.join()}]`);
  });
}

/** Checks that the schedules of a call's `name` or `set` had its `tags` at some time during the call. */
export function checkDefinitions(history: JobHistory): Violation[] {
  const writes = scheduleWritesOf(history);
  const states = [{ at: -Infinity, revision: 0 }, ...writes];
  const tagsAt = (revision: number, { name, set }: Facts): string[] => {
    const latest = new Map(
      writes.filter((each) => each.revision <= revision).map((each) => [each.name, each.schedule]),
    );
    return [...latest]
      .filter(([each, schedule]) => (set === undefined ? each === name : schedule?.set === set))
      .flatMap(([, schedule]) => schedule?.job.value.tag ?? [])
      .sort();
  };
  return history.operations
    .filter(({ input, outcome }) => 'tags' in input && outcome === 'ok')
    .filter((call) =>
      statesDuring(states, history.faults.backdate(call)).every(
        ({ revision }) => !isDeepStrictEqual(tagsAt(revision, call.input), call.input['tags']),
      ),
    )
    .map(({ id, call, input }) => ({
      rule: 'schedule-result',
      what: `${id} (${call}) resolved, but etcd never had ${JSON.stringify(input)}`,
    }));
}

function arrivalsOf({ timeline }: JobHistory): Transition[] {
  return timeline.transitions.filter(({ before, after }) => !isUnfinished(before) && isUnfinished(after));
}

function isUnfinishedAt(history: JobHistory, id: string, revision: number): boolean {
  const latest = history.transitionsOf(id).findLast((each) => each.revision <= revision);
  return latest !== undefined && isUnfinished(latest.after);
}
