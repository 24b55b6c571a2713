import { grouped } from '../workload/grouped.js';
import { numberOf } from './facts.js';
import { InjectedFaults } from './injected-faults.js';
import { type Change, type Entry, notesOf, type Operation, operationsOf, type Violation } from './record.js';
import { statesDuring, statesOf } from './states.js';

/** A read or write of one attempt. A read has the pairs that it returned. */
export type Access =
  | { readonly kind: 'read'; readonly prefix: string; readonly pairs: readonly (readonly string[])[] }
  /** `lease` is in hexadecimal, or 'kept' for `ignoreLease`. */
  | { readonly kind: 'put'; readonly key: string; readonly value: string; readonly lease: string }
  | { readonly kind: 'remove'; readonly key: string };

/** One run of a transaction's function. */
interface Attempt extends Operation {
  readonly parent: Operation;
  readonly accesses: readonly Access[];
  readonly isLast: boolean;
}

type Value = Pick<Change, 'value' | 'lease'>;
type Keys = ReadonlyMap<string, Value>;

/**
 * Checks the calls of `atomically` on the keys under a prefix. The order of revisions must be a serial order: each
 * commit must result from running its attempt alone on the state before it.
 */
export function checkTransactions(
  entries: readonly Entry[],
  changes: readonly Change[],
  { prefix, maxClockRate }: { readonly prefix: string; readonly maxClockRate: number },
): Violation[] {
  const operations = operationsOf(entries);
  const runs = grouped(operations, ({ call, on }) => (call === 'attempt' ? on : ''));
  // After some unknown outcomes, the error promises that the transaction cannot be applied later.
  const fences = new Map(
    notesOf(entries).flatMap(({ what, on, at }) => (what === 'fenced' ? [[on, at]] : [])),
  );
  const calls = operations
    .filter(({ call }) => call.startsWith('atomically'))
    .map((call) => ({ ...call, returnedAt: fences.get(call.on) ?? call.returnedAt }));
  const attemptsByCall = calls.map((parent) =>
    (runs.get(parent.on) ?? []).map((run, i, all): Attempt => {
      const accesses = (run.output['accesses'] ?? []) as readonly Access[];
      return { ...run, parent, accesses, isLast: i === all.length - 1 };
    }),
  );
  const attempts = attemptsByCall.flat();
  const own = changes.filter(({ key }) => key.startsWith(prefix));
  const states = statesOf(own, prefix);
  const faults = new InjectedFaults(entries);
  const { committed, violations } = matchCommits(attempts, own, faults);
  for (const attempt of attempts) {
    const snapshots = statesDuring(states, faults.backdate(attempt)).filter(({ keys }) =>
      replay(attempt, keys),
    );
    if (snapshots.length === 0)
      violations.push({
        rule: 'txn-snapshot',
        what: `no revision during ${describe(attempt)} has its reads`,
      });
    const isConfirmed = attempt.isLast && attempt.parent.outcome === 'ok';
    const hasWrites = snapshots.every(({ keys }) => !isSame(replay(attempt, keys), keys));
    if (isConfirmed && hasWrites && !committed.has(attempt))
      violations.push({ rule: 'txn-commit', what: `${describe(attempt)} resolved, but was not applied` });
  }
  for (const [i, call] of calls.entries())
    for (const what of checkResult(call, attemptsByCall[i]!, maxClockRate))
      violations.push({ rule: 'txn-result', what: `${call.on} ${what}` });
  return violations;
}

/** Consecutive changes of one revision. */
interface Span {
  readonly before: Keys;
  readonly after: Keys;
  readonly changes: readonly Change[];
}

/** Finds the attempts that each revision committed. A client merges concurrent commits into one revision. */
function matchCommits(
  attempts: readonly Attempt[],
  changes: readonly Change[],
  faults: InjectedFaults,
): { readonly committed: ReadonlySet<Attempt>; readonly violations: Violation[] } {
  const committed = new Set<Attempt>();
  const violations: Violation[] = [];
  let before: Keys = new Map();
  for (const [revision, transaction] of grouped(changes, (change) => change.revision)) {
    const { at } = transaction[0]!;
    const sent = attempts.filter(({ returnedAt, output }) => returnedAt < at && output['hasReturned']);
    const committerOf = (span: Span): Attempt | undefined =>
      sent
        .filter((each) => !committed.has(each) && mayCommit(each, at) && fits(each, span))
        // Attempts that fit the same changes read the same values, so at most one of them can have resolved.
        .sort((a, b) => Number(b.parent.outcome === 'ok') - Number(a.parent.outcome === 'ok'))[0];
    const needsNoCommit = (span: Span): boolean =>
      isExpiry(span) ||
      sent.some(
        (each) =>
          isFence(each, span) ||
          isDuplicateCreation(each, span, faults) ||
          isResentDeletion(each, span, faults),
      );
    let rest = transaction;
    while (rest.length > 0) {
      const spans = leadingSpansOf(rest, before);
      const span = spans.findLast((each) => committerOf(each) ?? needsNoCommit(each));
      if (!span) {
        const suspects = sent.filter((each) => spans.some((one) => fits(each, one))).map(describe);
        const what = `no attempt may write ${rest[0]?.key} at revision ${revision}`;
        violations.push({ rule: 'txn-commit', what: [what, ...suspects].join('; it fits ') });
        before = spans.at(-1)!.after;
        break;
      }
      const attempt = committerOf(span);
      if (attempt) committed.add(attempt);
      before = span.after;
      rest = rest.slice(span.changes.length);
    }
  }
  return { committed, violations };
}

/** Returns the spans that start with the first change, shortest first. */
function leadingSpansOf(changes: readonly Change[], before: Keys): Span[] {
  const keys = new Map(before);
  return changes.map((change, i) => {
    if (change.type === 'put') keys.set(change.key, change);
    else keys.delete(change.key);
    return { before, after: new Map(keys), changes: changes.slice(0, i + 1) };
  });
}

/** Checks whether the attempt, run alone, makes exactly these changes. */
function fits(attempt: Attempt, { before, after, changes }: Span): boolean {
  const isChanged = ({ key }: Change): boolean => !isSameValue(before.get(key), after.get(key));
  return changes.every(isChanged) && isSame(replay(attempt, before), after);
}

/** Only the last attempt may commit: during its call, or later if the outcome is unknown. */
function mayCommit({ isLast, parent }: Attempt, at: number): boolean {
  return isLast && parent.outcome !== 'no' && parent.error !== 'AbortError' && at < parent.returnedAt;
}

/** Runs an attempt alone on a state. Returns the next state, or undefined if it would have read other values. */
function replay({ accesses }: Attempt, before: Keys): Keys | undefined {
  const keys = new Map(before);
  for (const access of accesses) {
    if (access.kind === 'remove') keys.delete(access.key);
    else if (access.kind === 'put') {
      const lease = access.lease === 'kept' ? (before.get(access.key)?.lease ?? '') : access.lease;
      keys.set(access.key, { value: access.value, lease });
    } else {
      const found = [...keys].filter(([key]) => key.startsWith(access.prefix));
      const pairs = found.map(([key, { value }]) => `${key},${value}`).sort();
      if (pairs.join() !== access.pairs.join()) return undefined;
    }
  }
  return keys;
}

function isSame(a: Keys | undefined, b: Keys): boolean {
  return a?.size === b.size && [...a].every(([key, value]) => isSameValue(value, b.get(key)));
}

function isSameValue(a: Value | undefined, b: Value | undefined): boolean {
  return a?.value === b?.value && a?.lease === b?.lease;
}

/** Checks whether the changes delete exactly the keys of one lease. */
function isExpiry({ before, after, changes }: Span): boolean {
  const lease = before.get(changes[0]!.key)?.lease ?? '0';
  const rest = new Map([...before].filter(([, value]) => value.lease !== lease));
  return lease !== '0' && isSame(rest, after);
}

/** Checks whether the changes only rewrite one key of a sessionless attempt, which resolves a lost response. */
function isFence({ parent, accesses }: Attempt, { before, after, changes }: Span): boolean {
  if (!parent.input['isSessionless'] || changes.length > 1 || !isSame(before, after)) return false;
  return accesses.some((access) => access.kind !== 'read' && access.key === changes[0]?.key);
}

/** Without a session, a duplicate of an attempt can be applied whenever none of the keys that it writes exists. */
function isDuplicateCreation(attempt: Attempt, span: Span, faults: InjectedFaults): boolean {
  const isNew = (access: Access): boolean => access.kind === 'read' || !span.before.has(access.key);
  return (
    attempt.parent.input['isSessionless'] === true &&
    attempt.accesses.every(isNew) &&
    fits(attempt, span) &&
    faults.mayHaveLostResponse({ from: attempt.returnedAt, to: span.changes[0]!.at }, attempt.client)
  );
}

/**
 * Over quota, a sessionless attempt that only deletes has no receipt. If a proxy resends it, the second response
 * reports a conflict. See "Retries by a proxy" in failures.md.
 */
function isResentDeletion(attempt: Attempt, span: Span, faults: InjectedFaults): boolean {
  if (!attempt.parent.input['isSessionless'] || span.changes.some(({ type }) => type === 'put')) return false;
  const sending = { from: attempt.returnedAt, to: span.changes[0]!.at };
  return (
    sending.to < attempt.parent.returnedAt &&
    fits(attempt, span) &&
    faults.mayBeOverQuota(sending) &&
    faults.mayHaveResent(sending)
  );
}

/** Checks the result of a call against its function and its options. */
function* checkResult(
  { input, outcome, output, error, invokedAt, returnedAt }: Operation,
  attempts: readonly Attempt[],
  maxClockRate: number,
): Generator<string> {
  const count = attempts.length;
  const last = attempts.at(-1);
  const limit = input['timeoutMs'] === 0 ? 1 : numberOf(input, 'maxAttempts');
  if (count > limit) yield `ran its function ${count} times, with a limit of ${limit}`;
  if (error === 'CONFLICT' && count !== input['maxAttempts']) yield `gave up after ${count} attempts`;
  const mayTimeOut = (returnedAt - invokedAt) * maxClockRate + 1 >= numberOf(input, 'timeoutMs');
  if (error === 'WAIT_TIMEOUT' && !mayTimeOut) yield `timed out after ${returnedAt - invokedAt} ms`;
  if (attempts.some((attempt) => attempt.input['isAborted'])) yield 'ran its function after an abort';
  if (outcome === 'ok' && !(last?.output['hasReturned'] && output['attempt'] === count))
    yield 'did not resolve with the result of its last attempt';
}

function describe({ parent, input }: Attempt): string {
  return `attempt ${numberOf(input, 'attempt')} of ${parent.call} ${parent.on} (${parent.error ?? parent.outcome})`;
}
