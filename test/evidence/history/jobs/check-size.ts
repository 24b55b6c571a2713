import { textOf } from '../facts.js';
import type { Violation } from '../record.js';
import { statesDuring } from '../states.js';
import { describe, type JobHistory } from './job-history.js';
import { isUnfinished, type Snapshot } from './snapshot.js';
import type { Transition } from './timeline.js';

/** The number of waiting and running jobs after a revision. */
interface Size {
  readonly at: number;
  readonly revision: number;
  readonly jobs: number;
}

/**
 * Checks that no enqueue takes the queue beyond `maxSize`. Next jobs, next runs and retried dead letters ignore the
 * limit, so those that arrive during the call do not count.
 */
export function checkMaxSize(history: JobHistory, maxSize: number): Violation[] {
  const sizes = sizesOf(history);
  const enqueues = history.calls('enqueue').flatMap((call) => {
    const [arrival] = history.arrivalsOf(textOf(call.input, 'tag'));
    return arrival && isAddition(arrival) ? [{ call, arrival }] : [];
  });
  const unlimited = history.timeline.transitions.filter(
    (each) => isAddition(each) && !enqueues.some(({ arrival }) => arrival === each),
  );
  return enqueues.flatMap(({ call, arrival }) => {
    const { invokedAt } = history.faults.backdate(call);
    const concurrent = unlimited.filter((each) => each.at >= invokedAt && each.revision <= arrival.revision);
    const jobs = sizes.find(({ revision }) => revision === arrival.revision)?.jobs ?? 0;
    // A job takes the room of its predecessor with the same id, even in a queue that those jobs have overfilled.
    const predecessorsEnd = history
      .transitionsOf(arrival.id)
      .findLast(
        (each) => each.revision < arrival.revision && isUnfinished(each.before) && each.at >= invokedAt,
      );
    const earlier = predecessorsEnd ? statesDuring(sizes, { invokedAt, returnedAt: predecessorsEnd.at }) : [];
    if (jobs - concurrent.length <= Math.max(maxSize, ...earlier.map((size) => size.jobs))) return [];
    return [
      { rule: 'max-size', what: `${describe(arrival)} made ${jobs} jobs, with a maxSize of ${maxSize}` },
    ];
  });
}

/** Checks that the queue had no room for a rejected job and for the other jobs that its client was enqueueing. */
export function checkFull(history: JobHistory, maxSize: number): Violation[] {
  const sizes = sizesOf(history);
  const enqueues = history.calls('enqueue');
  const rejected = new Set(history.notes('full').map(({ facts }) => facts['tag']));
  return enqueues
    .filter(({ input }) => rejected.has(input['tag']))
    .flatMap((call) => {
      const jobs = Math.max(...statesDuring(sizes, history.faults.backdate(call)).map((size) => size.jobs));
      const own = enqueues.filter(
        ({ client, invokedAt, returnedAt }) =>
          client === call.client && invokedAt <= call.returnedAt && returnedAt >= call.invokedAt,
      );
      if (jobs + own.length > maxSize) return [];
      return [{ rule: 'max-size', what: `${call.id} was rejected at ${jobs} of ${maxSize} jobs` }];
    });
}

/** Checks that no job could run without an operator at some time during each call that `untilEmpty` ended. */
export function checkUntilEmpty(history: JobHistory): Violation[] {
  const sizes = unblockedSizesOf(history);
  return history
    .calls('work')
    .filter(({ output }) => output['isEmpty'] === true)
    .filter((call) => statesDuring(sizes, history.faults.backdate(call)).every(({ jobs }) => jobs > 0))
    .map(({ id }) => ({ rule: 'until-empty', what: `${id} resolved although a job could still run` }));
}

/** Like `sizesOf`, without the held jobs that depend on a dead letter, directly or through other held jobs. */
function unblockedSizesOf({ timeline }: JobHistory): Size[] {
  const sizes = new Map<number, Size>([[0, { at: -Infinity, revision: 0, jobs: 0 }]]);
  const unfinished = new Map<string, Snapshot>();
  const dead = new Set<string>();
  const isBlocked = ({ state, record }: Snapshot): boolean =>
    state === 'held' &&
    (record.after ?? []).some(
      ({ id, ifFailed }) => (dead.has(id) && ifFailed !== 'run') || unfinished.get(id)?.state === 'held',
    );
  for (const { id, at, revision, after } of timeline.transitions) {
    if (isUnfinished(after)) unfinished.set(id, after);
    else unfinished.delete(id);
    if (after.state === 'dead') dead.add(id);
    else dead.delete(id);
    sizes.set(revision, {
      at,
      revision,
      jobs: [...unfinished.values()].filter((job) => !isBlocked(job)).length,
    });
  }
  return [...sizes.values()];
}

function sizesOf({ timeline }: JobHistory): Size[] {
  const sizes = new Map<number, Size>([[0, { at: -Infinity, revision: 0, jobs: 0 }]]);
  let jobs = 0;
  for (const { at, revision, before, after } of timeline.transitions) {
    jobs += Number(isUnfinished(after)) - Number(isUnfinished(before));
    sizes.set(revision, { at, revision, jobs });
  }
  return [...sizes.values()];
}

function isAddition({ before, after }: Transition): boolean {
  return !isUnfinished(before) && isUnfinished(after);
}
