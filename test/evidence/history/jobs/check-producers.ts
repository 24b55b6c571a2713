import { textOf } from '../facts.js';
import type { Operation, Violation } from '../record.js';
import { statesDuring } from '../states.js';
import { isClearedBetween } from './check-clear-finished.js';
import { describe, type JobHistory } from './job-history.js';
import { absent, isUnfinished, type Snapshot } from './snapshot.js';

/** Checks that a value is stored once if its enqueue was accepted, and never if it was rejected. */
export function checkEnqueues(history: JobHistory): Violation[] {
  return [...history.calls('enqueue'), ...history.calls('change')].flatMap((call) => {
    const tag = textOf(call.input, 'tag');
    if (tag === '') return [];
    const times = history.arrivalsOf(tag).length;
    const isAccepted = call.outcome === 'ok' && (call.output['isStored'] === true || isReplace(call));
    // A rejected batch may have been stored in part.
    const isRejected = call.outcome === 'ok' ? !isAccepted : call.outcome === 'no' && !call.input['isBatch'];
    const what = `${call.id} (${call.error ?? JSON.stringify(call.output)}): ${tag} was stored ${times} times`;
    if (isAccepted && times === 0 && !isCoalesced(history, call)) return [{ rule: 'lost', what }];
    return times > (isRejected ? 0 : 1) ? [{ rule: 'result', what }] : [];
  });
}

/** Checks that `change` resolves with true only if it stored its priority, and with false only if the job was not waiting. */
export function checkChanges(history: JobHistory): Violation[] {
  return history.calls('change').flatMap((call) => {
    const { id, input, output, outcome } = call;
    const past = [{ at: -Infinity, after: absent }, ...history.transitionsOf(textOf(input, 'id'))];
    const explainsResult = ({ after }: { readonly after: Snapshot }): boolean => {
      const { priority } = after.content?.options ?? {};
      const isWaiting = isUnfinished(after) && after.state !== 'running';
      return output['isStored'] ? isWaiting && priority === (input['priority'] ?? priority) : !isWaiting;
    };
    if (outcome !== 'ok' || statesDuring(past, history.faults.backdate(call)).some(explainsResult)) return [];
    return [
      {
        rule: 'result',
        what: `${id} (change) of ${JSON.stringify(input)} resolved with ${JSON.stringify(output)}`,
      },
    ];
  });
}

/** Checks that the value of a `replace` call never overwrites the value of a later call. */
export function checkLatestWins(history: JobHistory): Violation[] {
  const replaces = history.calls('enqueue').filter((call) => isReplace(call) && call.outcome === 'ok');
  return replaces.flatMap((earlier) => {
    const { id, tag } = earlier.input;
    const last = history
      .transitionsOf(textOf(earlier.input, 'id'))
      .findLast(
        ({ before, after }) =>
          (after.content?.payload.tag === tag && before.content?.payload.tag !== tag) ||
          (after.nextRun?.payload.tag === tag && before.nextRun?.payload.tag !== tag),
      );
    if (!last) return [];
    return replaces
      .filter((later) => later.input['id'] === id && precedes(earlier, later))
      .filter((later) =>
        history.arrivalsOf(textOf(later.input, 'tag')).some((t) => t.revision < last.revision),
      )
      .map((later) => ({
        rule: 'replace',
        what: `${describe(last)} got the value of ${earlier.id} after that of ${later.id}`,
      }));
  });
}

/** Checks that every row of the outbox table was enqueued exactly once, or again after `clearFinished` freed its id. */
export function checkOutbox(history: JobHistory, rowPrefix: string): Violation[] {
  const rows = history.changes.filter(({ type, key }) => type === 'put' && key.startsWith(rowPrefix));
  return rows.flatMap(({ key }) => {
    const arrivals = history.arrivalsOf(key.slice(rowPrefix.length));
    const times = arrivals.filter(
      ({ id, revision }, i) =>
        !isClearedBetween(history, id, { from: arrivals[i - 1]?.revision ?? Infinity, to: revision }),
    ).length;
    return times === 1
      ? []
      : [{ rule: times === 0 ? 'lost' : 'result', what: `${key} was enqueued ${times} times` }];
  });
}

function isReplace({ input }: Operation): boolean {
  return input['via'] === 'replace';
}

/** The calls of one process are ordered even if they overlap. */
function precedes(a: Operation, b: Operation): boolean {
  return (a.client === b.client ? a.invokedAt : a.returnedAt) < b.invokedAt;
}

/** Returns whether a `replace` that did not precede the call was stored instead, during the call. */
function isCoalesced(history: JobHistory, call: Operation): boolean {
  const supersedes = (other: Operation): boolean =>
    other.input['id'] === call.input['id'] &&
    !precedes(other, call) &&
    history
      .arrivalsOf(textOf(other.input, 'tag'))
      .some(({ at }) => at > call.invokedAt && at < call.returnedAt);
  return isReplace(call) && history.calls('enqueue').filter(isReplace).some(supersedes);
}
