import { textOf } from '../facts.js';
import type { Operation, Violation } from '../record.js';
import { isInProgress, type JobHistory } from './job-history.js';
import { isUnfinished } from './snapshot.js';
import type { Transition } from './timeline.js';

/** The transition that each successful call implies, by the name and result of the call. */
const effects: Readonly<Record<string, (transition: Transition, call: Operation) => boolean>> = {
  'cancel waiting': ({ at, after }, call) => isInProgress(call, at) && !isUnfinished(after) && !after.nextRun,
  // An earlier call may have made the request already.
  'cancel running': ({ at, after }, call) =>
    at < call.returnedAt && after.isCancelRequested && !after.nextRun,
  'retryDead true': ({ at, before, after }, call) =>
    isInProgress(call, at) && before.state === 'dead' && isUnfinished(after),
  'dropDead true': ({ at, before, after }, call) =>
    isInProgress(call, at) && before.state === 'dead' && after.state === 'absent',
};

/** Checks that a call that reported an effect had it. */
export function checkEffects(history: JobHistory): Violation[] {
  return history.operations.flatMap((call) => {
    const name = `${call.call} ${textOf(call.output, 'result')}`;
    const id = textOf(call.input, 'id');
    const isEffect = effects[name];
    if (!isEffect || history.transitionsOf(id).some((transition) => isEffect(transition, call))) return [];
    return [{ rule: 'result', what: `${call.id} (${name}) had no effect on job ${id}` }];
  });
}

/** Checks that every job that `jobs()` or `get()` returned has a value that was stored under its id. */
export function checkListings(history: JobHistory): Violation[] {
  return history
    .notes('listed')
    .filter(({ facts }) => !history.arrivalsOf(textOf(facts, 'tag')).some(({ id }) => id === facts['id']))
    .map(({ client, facts }) => ({
      rule: 'result',
      what: `${client} read a job that never existed: ${JSON.stringify(facts)}`,
    }));
}

/** Checks that `waitFor` after a `replace` does not return the result of an older value, if the new one ran. */
export function checkWaits(history: JobHistory): Violation[] {
  return history.calls('waitFor').flatMap((call) => {
    const { id, input, output, invokedAt } = history.faults.backdate(call);
    const [awaited] = history.arrivalsOf(textOf(input, 'tag'));
    const [returned] = history.arrivalsOf(textOf(output, 'tag'));
    if (!awaited || !returned || returned.revision >= awaited.revision || invokedAt < awaited.at) return [];
    const isCurrent = history
      .transitionsOf(awaited.id)
      .some(({ after }) => after.content?.payload.tag === input['tag']);
    return isCurrent
      ? [{ rule: 'replace', what: `${id} (waitFor) returned the result of an older run of ${awaited.id}` }]
      : [];
  });
}

/** Checks that a drained queue contains only retained outcomes. */
export function checkDrained({ timeline }: JobHistory): Violation[] {
  return timeline.remaining
    .filter(({ kind }) => kind !== 'result' && kind !== 'cancelled')
    .map(({ kind, key }) => ({
      rule: kind === 'job' || kind === 'held' ? 'lost' : 'leftover',
      what: `${key} remains after the queue was drained`,
    }));
}
