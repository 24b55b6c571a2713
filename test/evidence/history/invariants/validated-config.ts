/** Checks `ifRevision` and `schema` on one configuration key, whose values are unique strings. */
import { grouped } from '../../workload/grouped.js';
import { isValid } from '../../workload/slow-schema.js';
import type { Evidence } from '../../workload/workload.js';
import { textOf } from '../facts.js';
import { type Change, type Note, notesOf, type Operation, operationsOf, type Violation } from '../record.js';
import { type State, statesDuring, statesOf } from '../states.js';
import { checkUnexpectedErrors } from './reasons.js';

interface History {
  readonly changes: readonly Change[];
  readonly operations: readonly Operation[];
  /** The values that the readers had, in order. */
  readonly readings: readonly Note[];
}

export function checkValidatedConfig(evidence: Evidence): Violation[] {
  const history: History = {
    changes: evidence.changes.filter(({ key }) => key.startsWith(`${evidence.namespace}/config/`)),
    operations: operationsOf(evidence.entries),
    readings: notesOf(evidence.entries).filter(({ what }) => what === 'current'),
  };
  const conditions = [...unexplainedChanges(history), ...falseResults(history)];
  return [
    ...conditions.map((what) => ({ rule: 'if-revision', what })),
    ...[...invalidWrites(history), ...wrongReadings(history)].map((what) => ({ rule: 'schema', what })),
    ...checkUnexpectedErrors(history.operations.filter((each) => !isInvalidSet(each))),
  ];
}

function* unexplainedChanges({ changes, operations }: History): Generator<string> {
  for (const [index, change] of changes.entries()) {
    const previous = changes[index - 1];
    const replaced = previous?.type === 'put' ? previous.revision : 0;
    const isCause = ({ call, input, outcome, invokedAt, returnedAt }: Operation): boolean =>
      outcome !== 'no' &&
      invokedAt < change.at &&
      change.at < returnedAt &&
      input['value'] === valueOf(change) &&
      (call === 'corrupt' || input['ifRevision'] === replaced);
    if (!operations.some(isCause))
      yield `no call may replace revision ${replaced} with the ${change.type} at revision ${change.revision}`;
  }
}

function* falseResults({ changes, operations }: History): Generator<string> {
  const states = statesOf(changes, '');
  const revisionIn = ({ keys, revision }: State): number => (keys.size > 0 ? revision : 0);
  for (const operation of operations) {
    const { id, call, input, output, outcome, error } = operation;
    // The conditions are in a transaction, which is never stale.
    const revisions = statesDuring(states, operation).map(revisionIn);
    if (error === 'CONFLICT' && revisions.every((each) => each === input['ifRevision']))
      yield `${call} (${id}) reports a conflict, but the key had the expected revision`;
    if (outcome !== 'ok') continue;
    if (call === 'remove' && !revisions.includes(0)) yield `remove (${id}) resolves, but the key stayed`;
    const written = changes.find(({ revision }) => revision === output['revision']);
    if (call === 'set' && (!written || valueOf(written) !== input['value']))
      yield `set (${id}) returns a revision that does not have its value`;
  }
}

function* invalidWrites({ changes, operations }: History): Generator<string> {
  for (const { id, input, outcome } of operations.filter(isInvalidSet))
    if (outcome === 'ok' || changes.some((change) => valueOf(change) === input['value']))
      yield `set (${id}) stores a value that its schema rejects`;
}

/** A reader has valid values in the order of their writes, and loses its value only if the key is deleted. */
function* wrongReadings({ changes, readings }: History): Generator<string> {
  for (const own of grouped(readings, ({ facts }) => textOf(facts, 'reader')).values()) {
    let last = 0;
    for (const { client, at, facts } of own) {
      const { value } = facts;
      if (value === undefined && last === 0) continue;
      const source = changes.find((each) => each.revision >= last && each.at < at && valueOf(each) === value);
      if (source && (value === undefined || isValid(value))) last = source.revision;
      else yield `${client} has ${JSON.stringify(value)} at ${at}, after the value of revision ${last}`;
    }
  }
}

function isInvalidSet({ call, input }: Operation): boolean {
  return call === 'set' && !isValid(input['value']);
}

function valueOf({ type, value }: Change): unknown {
  return type === 'put' ? JSON.parse(value) : undefined;
}
