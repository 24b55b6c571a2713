import { numberOf, textOf } from './facts.js';
import { endsOf } from './lock-calls.js';
import type { ElectionCall } from './models/election.js';
import type { Change, Operation } from './record.js';
import type { Timed } from './wgl.js';

/**
 * Returns the calls that the election model must explain, as `lockCalls` does for locks.
 *
 * A candidate that never learned that it was elected (it gave up, or the outcome is unknown) may still have
 * led for a while and been observed. If no client observed the value of such a call, the call need not have
 * taken effect. It is omitted so that the search terminates.
 *
 * @param operations the operations on one election
 */
export function electionCalls(
  operations: readonly Operation[],
  changes: readonly Change[],
): Timed<ElectionCall>[] {
  const ends = endsOf(operations, { start: 'campaign', end: 'resign' }, changes);
  const calls = ends.map(({ kind, key, client, from, to, goneAt }): Timed<ElectionCall> => {
    if (kind === 'expire') return { client, from, to, call: { kind, key } };
    // `resign` also resolves when the session's deadline passes. Others then see it as the leader until its
    // lease expires.
    return { client, from, to: Math.max(to, goneAt), call: { kind: 'resign', key } };
  });
  const seen = new Set(
    operations.filter(({ call }) => call === 'leader').map(({ output }) => textOf(output, 'value')),
  );
  for (const operation of operations) {
    const { client, input, invokedAt: from, outcome, returnedAt } = operation;
    const call = callOf(operation);
    if (!call || (outcome !== 'ok' && !seen.has(textOf(input, 'value')))) continue;
    calls.push({ client, from, to: outcome === 'ok' ? returnedAt : Infinity, call });
  }
  return calls;
}

/** A `proclaim` that fails with one of these codes may still have been written. */
const written: ReadonlySet<string> = new Set(['HOLD_LOST', 'RESOURCE_EXHAUSTED']);

function callOf({ call, outcome, error = '', input, output }: Operation): ElectionCall | undefined {
  const isKnown = outcome === 'ok';
  if (call === 'campaign') {
    const value = textOf(input, 'value');
    if (!isKnown) return { kind: 'campaign', key: undefined, token: undefined, value };
    return { kind: 'campaign', key: textOf(output, 'key'), token: numberOf(output, 'token'), value };
  }
  if (call === 'proclaim' && (outcome !== 'no' || written.has(error)))
    return { kind: 'proclaim', key: textOf(input, 'key'), value: textOf(input, 'value') };
  if (call === 'leader' && isKnown) {
    const token = numberOf(output, 'token');
    return { kind: 'leader', token: Number.isNaN(token) ? undefined : token, value: textOf(output, 'value') };
  }
  return undefined;
}
