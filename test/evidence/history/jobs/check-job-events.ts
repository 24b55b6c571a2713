import { isDeepStrictEqual } from 'node:util';
import { numberOf, parseFacts, textOf } from '../facts.js';
import type { Facts, Violation } from '../record.js';
import type { JobHistory } from './job-history.js';
import { absent, isUnfinished, type Snapshot } from './snapshot.js';
import type { Transition } from './timeline.js';

/** The `revision` and `kind` of an event, and the `detail` that the workload records for that kind. */
type Event = Facts;

const requeues: Readonly<Record<string, string>> = { failed: 'retrying', crashed: 'crashed' };

/** Checks each stream of `events({ id })` against the changes of its job. */
export function checkJobEvents(history: JobHistory): Violation[] {
  const { isListed } = history.timeline;
  return history.calls('events').flatMap(({ id: call, input, output }) => {
    const id = textOf(input, 'id');
    const notes = history.notes('event').filter(({ facts }) => facts['stream'] === input['stream']);
    const events = notes.map(({ facts: { revision, kind, detail } }): Event => ({
      revision,
      kind,
      detail: isListed && detail === 'grouped' ? 'ready' : detail,
    }));
    const changes = changesOf(history, id);
    const problems = events.flatMap((event, i) => {
      const previous = events[i - 1];
      const revision = numberOf(event, 'revision');
      const mayRestart = (prior: Event): boolean =>
        event['kind'] === 'state' &&
        mayMissEvents(history, id, { reported: numberOf(prior, 'revision'), now: notes[i]!.at });
      // A stream omits the progress reports whose events etcd drops.
      const isNext = (change: Event, prior: Event): boolean =>
        numberOf(change, 'revision') > numberOf(prior, 'revision') &&
        !(
          change['kind'] === 'progress' &&
          numberOf(change, 'revision') < revision &&
          mayBeDropped(history, change)
        );
      const expected =
        !previous || mayRestart(previous)
          ? { revision, kind: 'state', detail: reportedAt(history, id, revision) }
          : changes.find((change) => isNext(change, previous));
      if (previous && revision < numberOf(previous, 'revision')) return `went back to revision ${revision}`;
      return isDeepStrictEqual(event, expected)
        ? []
        : `reported ${JSON.stringify(event)}, not ${JSON.stringify(expected)}`;
    });
    const last = jobAt(history, id, numberOf(events.at(-1) ?? {}, 'revision'));
    const isOver = events.length > 0 && !isUnfinished(last) && !last.nextRun;
    if (output['hasEnded'] === true && !isOver) problems.push(`ended while the job was ${stateOf(last)}`);
    return problems.map((what) => ({ rule: 'job-events', what: `${call} (job ${id}) ${what}` }));
  });
}

/**
 * Checks whether a stream that has reported a revision may be unable to read its next event. That needs a compaction,
 * or a dead letter that is retried while the stream watches its pending next run.
 */
function mayMissEvents(
  history: JobHistory,
  id: string,
  { reported, now }: { readonly reported: number; readonly now: number },
): boolean {
  const since = history.changes.findLast(({ revision }) => revision <= reported)?.at ?? -Infinity;
  return (
    history.faults.mayHaveCompacted({ from: since, to: now }) ||
    history
      .transitionsOf(id)
      .some(
        ({ revision, at, before }) =>
          reported < revision && at < now && before.state === 'dead' && before.nextRun,
      )
  );
}

function mayBeDropped({ changes, faults }: JobHistory, event: Event): boolean {
  return changes.some(({ revision, at }) => revision === event['revision'] && at < faults.dropsEventsUntil());
}

function jobAt(history: JobHistory, id: string, revision: number): Snapshot {
  return history.transitionsOf(id).findLast((each) => each.revision <= revision)?.after ?? absent;
}

/** Returns the state that `get` reports. The copy of a dependency's result can outlast the result. */
function reportedAt(history: JobHistory, id: string, revision: number): string {
  const state = stateOf(jobAt(history, id, revision));
  const copy = `${history.prefix}flow/kept/${encodeURIComponent(id)}`;
  const latest = history.changes.findLast((each) => each.key === copy && each.revision <= revision);
  return state === 'absent' && latest?.type === 'put' ? 'completed' : state;
}

function stateOf(job: Snapshot): string {
  return job.nextRun && !isUnfinished(job) ? 'held' : job.state;
}

/** Returns the events of a job, in order. */
function changesOf(history: JobHistory, id: string): Event[] {
  const claims = `${history.prefix}active/${encodeURIComponent(id)}/`;
  const reports = `${history.prefix}progress/${encodeURIComponent(id)}/`;
  const progress = history.changes
    .filter(
      ({ key, version }) =>
        (key.startsWith(claims) && version > 1) || (key.startsWith(reports) && version > 0),
    )
    .map(({ revision, value }) => ({ revision, kind: 'progress', detail: parseFacts(value)['progress'] }));
  const moves = history.transitionsOf(id).flatMap((transition) => {
    const kind = kindOf(transition);
    const detail = kind === 'started' ? transition.after.token : undefined;
    return kind === undefined ? [] : { revision: transition.revision, kind, detail };
  });
  return [...progress, ...moves].sort((a, b) => a.revision - b.revision);
}

function kindOf({ before, after }: Transition): string | undefined {
  if (!isUnfinished(before)) {
    if (isUnfinished(after)) return 'enqueued';
    return before.nextRun && !after.nextRun ? 'cancelled' : undefined;
  }
  if (after.state === 'absent')
    return before.state === 'running' && !before.isCancelRequested ? 'completed' : 'cancelled';
  if (!isUnfinished(after)) return after.state;
  if (before.state !== 'running') return after.state === 'running' ? 'started' : undefined;
  return after.state === 'running' ? undefined : (requeues[after.record.because ?? ''] ?? 'returned');
}
