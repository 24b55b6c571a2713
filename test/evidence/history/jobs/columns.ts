import { isDeepStrictEqual as isEqual } from 'node:util';
import type { TransitionRule } from '../../../../src/queue/model/table.js';
import type { Content } from './snapshot.js';
import type { Transition } from './timeline.js';

/** Returns whether a row of the transition table has this edge. */
export function hasEdge({ from, to }: TransitionRule, { before, after }: Transition): boolean {
  if (!from.includes(before.state)) return false;
  if (to === 'same') return before.key === after.key;
  // An outcome is not retained while etcd is over quota.
  if (after.state === 'absent' && (to.includes('completed') || to.includes('cancelled'))) return true;
  return to.includes(after.state);
}

/** Returns the columns of a row that do not describe what the transition did. */
export function violatedColumns(rule: TransitionRule, transition: Transition): string[] {
  const { before, after } = transition;
  const { content } = after;
  const holds = {
    nextRun: nextRunHolds(rule, transition),
    ...(content && {
      value: valueHolds(rule, before.content, content),
      options: optionsHold(rule, before.content, content),
      steps: stepsHold(rule, before.content, content) || lacksLatestStep(transition),
      failures: failuresHold(rule, transition),
      because: !rule.because || after.state === 'dead' || after.record.because === rule.because,
    }),
  };
  return Object.entries(holds).flatMap(([column, isTrue]) => (isTrue ? [] : [column]));
}

function valueHolds({ value }: TransitionRule, before: Content | undefined, after: Content): boolean {
  const isKept = before?.fingerprint === after.fingerprint;
  const isNew = before?.payload.tag !== after.payload.tag;
  return { keep: isKept, new: isNew, update: isKept || isNew }[value];
}

function optionsHold({ options }: TransitionRule, before: Content | undefined, after: Content): boolean {
  switch (options) {
    case 'keep':
      return isEqual(after.options, before?.options);
    case 'new':
      return hasRequestedOptions(after);
    case 'update':
      return isEqual(without(after.options, 'priority'), without(before?.options, 'priority'));
    case 'clear expiry':
      return isEqual(after.options, without(before?.options, 'expiresAt'));
  }
}

function stepsHold({ steps }: TransitionRule, before: Content | undefined, after: Content): boolean {
  const old = before?.steps ?? [];
  const isNewValue = before?.payload.tag !== after.payload.tag;
  if (steps === 'add') return after.steps.length > old.length && old.every((s) => after.steps.includes(s));
  return isEqual(after.steps, steps === 'drop' || (steps === 'follow value' && isNewValue) ? [] : old);
}

/**
 * A worker writes the dead letter from its own copy of the job, which lacks a step whose response has not
 * arrived. `checkSteps` ensures that the handler never saw that step resolve.
 */
function lacksLatestStep({ before, after }: Transition): boolean {
  const isByWorker = before.token !== undefined && after.state === 'dead';
  return isByWorker && isEqual(after.content?.steps, before.content?.steps.slice(0, -1));
}

function failuresHold(rule: TransitionRule, { before, after }: Transition): boolean {
  const { failures = 0, crashes = 0 } = before.record;
  const expected = {
    keep: [failures, crashes],
    reset: [0, 0],
    'count failure': [failures + 1, crashes],
    'count crash': [failures, crashes + 1],
  }[rule.failures];
  return isEqual([after.record.failures, after.record.crashes], expected);
}

function nextRunHolds({ nextRun }: TransitionRule, { before, after }: Transition): boolean {
  switch (nextRun) {
    case 'keep':
      return isEqual(after.nextRun, before.nextRun);
    case 'forbid':
      return !before.nextRun && !after.nextRun;
    case 'drop':
      return !after.nextRun;
    case 'set':
      return after.nextRun?.steps.length === 0 && hasRequestedOptions(after.nextRun);
    case 'start':
      return !after.nextRun && isEqual(after.content, before.nextRun);
  }
}

function hasRequestedOptions({ options, payload }: Content): boolean {
  const defaulted = payload.options.backoff ? [] : ['backoff'];
  return isEqual(without(options, 'enqueuedAt', ...defaulted), payload.options);
}

function without(options: object = {}, ...names: readonly string[]): object {
  return Object.fromEntries(Object.entries(options).filter(([name]) => !names.includes(name)));
}
