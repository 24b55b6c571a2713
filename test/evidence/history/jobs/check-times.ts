import { numberOf, textOf } from '../facts.js';
import type { Violation } from '../record.js';
import { statesDuring } from '../states.js';
import type { JobHistory } from './job-history.js';
import type { Snapshot } from './snapshot.js';

/** Checks that a `change` of `runAt` that resolved with true stored that time, unless it had passed by then. */
export function checkDueTimes(history: JobHistory): Violation[] {
  return history.calls('change').flatMap(({ id, input, output, invokedAt, returnedAt }) => {
    if (!('runAt' in input) || output['isStored'] !== true) return [];
    const runAt = numberOf(input, 'runAt');
    if (numberOf(output, 'wallNow') >= runAt) return [];
    const states = statesDuring(history.transitionsOf(textOf(input, 'id')), { invokedAt, returnedAt });
    if (states.some(({ after }) => dueTimeOf(after) === runAt)) return [];
    return [{ rule: 'result', what: `${id} (change) did not store ${JSON.stringify(input)}` }];
  });
}

/** Checks the handlers that waited until about their timeout. A pause of the process can lengthen the wait. */
export function checkTimeouts(history: JobHistory): Violation[] {
  return history
    .notes('hung')
    .filter(({ facts }) => {
      const limitMs = numberOf(facts, 'limitMs');
      if (facts['isTimeout']) return numberOf(facts, 'elapsedMs') < limitMs;
      return !facts['isAborted'] && numberOf(facts, 'pauseMs') > limitMs;
    })
    .map(({ client, facts }) => ({
      rule: 'timeout',
      what: `a handler of ${client} saw ${JSON.stringify(facts)}`,
    }));
}

function dueTimeOf({ state, key = '', record }: Snapshot): number | undefined {
  return state === 'delayed' ? Number.parseInt(key.split('/')[1] ?? '', 16) : record.runAt;
}
