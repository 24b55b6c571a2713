import { grouped } from '../../workload/grouped.js';
import { numberOf, textOf } from '../facts.js';
import { InjectedFaults } from '../injected-faults.js';
import { type Change, type Entry, notesOf, type Operation, operationsOf, type Violation } from '../record.js';
import { allVersionsOf, storedVersionsOf, type Version } from './stored-number.js';

const writes: ReadonlySet<string> = new Set(['add', 'set', 'compareAndSet']);

/** A value of the counter in the order of its calls, and the call that produced it. */
interface Step extends Version {
  readonly call?: Operation;
}

/**
 * Checks the calls of one counter against etcd's history. The history shows only the value after each batch of
 * calls, so the checker first finds the calls of each batch. That needs no search over their order, because a
 * batch consists of consecutive calls of one client, and values do not repeat.
 */
export function checkCounter(
  entries: readonly Entry[],
  changes: readonly Change[],
  key: string,
): Violation[] {
  const operations = operationsOf(entries);
  const calls = operations.filter(({ call }) => writes.has(call));
  const { steps, unexplained } = explain(allVersionsOf(changes, key), calls.filter(mayHaveChanged));
  const stored = storedVersionsOf(changes, key);
  const faults = new InjectedFaults(entries);
  const as = (rule: string, problems: Iterable<string>): Violation[] =>
    [...problems].map((what) => ({ rule, what }));
  return [
    ...as('counter-write', unexplained),
    ...[...grouped(calls, ({ client }) => client).values()].flatMap((own) =>
      as('counter-result', checkResults(own, steps, faults)),
    ),
    ...as('counter-read', checkReads(operations, stored, faults)),
    ...as('counter-read', checkObservers(entries, stored, faults)),
  ];
}

/** Checks whether the call reported that it left the value unchanged: an overflow, or a comparison that failed. */
function wasSkipped({ output, error }: Operation): boolean {
  return output['isSet'] === false || error === 'CONFLICT';
}

function mayHaveChanged(call: Operation): boolean {
  return call.outcome !== 'no' && call.error !== 'AbortError' && !wasSkipped(call);
}

/** The sequential specification. Returns the value after a call, or undefined if the call is skipped. */
function apply({ call, input }: Operation, before: bigint): bigint | undefined {
  const operand = BigInt(textOf(input, 'operand'));
  if (call === 'set') return operand;
  if (call === 'compareAndSet') return before === BigInt(textOf(input, 'expected')) ? operand : undefined;
  const sum = before + operand;
  return BigInt.asIntN(64, sum) === sum ? sum : undefined;
}

/** Assigns calls to each version, and each call to at most one version. */
function explain(
  versions: readonly Version[],
  calls: readonly Operation[],
): { readonly steps: readonly Step[]; readonly unexplained: readonly string[] } {
  const steps: Step[] = versions.slice(0, 1);
  const unexplained: string[] = [];
  const unused = new Set(calls);
  const confirmed = (batch: readonly Step[]): number =>
    batch.filter(({ call }) => call?.outcome === 'ok').length;
  for (const version of versions.slice(1)) {
    const before = steps.at(-1)!.value;
    const pending = [...unused].filter(
      (call) => call.invokedAt < version.from && version.from < call.returnedAt,
    );
    // A `set` hides the calls before it, so several batches may fit. A call with an unknown outcome need not be used.
    const [batch] = [...grouped(pending, ({ client }) => client).values()]
      .flatMap((own) => own.flatMap((_, first) => [...batchesOf(own.slice(first), before, version)]))
      .sort((a, b) => confirmed(b) - confirmed(a) || a.length - b.length);
    if (!batch)
      unexplained.push(
        `no pending calls change ${before} to ${version.value} at revision ${version.revision}`,
      );
    for (const { call } of batch ?? []) unused.delete(call!);
    steps.push(...(batch ?? [version]));
  }
  return { steps, unexplained };
}

/** Yields the steps of each prefix of `calls` that leads from `before` to `version`, with the reported results. */
function* batchesOf(calls: readonly Operation[], before: bigint, version: Version): Generator<Step[]> {
  const steps: Step[] = [];
  let value = before;
  for (const call of calls) {
    const after = apply(call, value);
    const isReported = after !== undefined && (call.call !== 'add' || call.output['value'] === String(after));
    if (call.outcome === 'ok' && !isReported) return;
    value = after ?? value;
    if (value === version.value) yield [...steps, { ...version, call }];
    steps.push({ ...version, value, to: version.from, call });
  }
}

/** Checks that the calls of one client with a known result took effect, in call order. */
function* checkResults(
  calls: readonly Operation[],
  steps: readonly Step[],
  faults: InjectedFaults,
): Generator<string> {
  let reached = 0;
  for (const call of calls.filter((each) => each.outcome === 'ok' || wasSkipped(each))) {
    const { invokedAt, returnedAt } = faults.backdate(call);
    const fits = (step: Step): boolean =>
      wasSkipped(call)
        ? step.from <= returnedAt && invokedAt <= step.to && apply(call, step.value) === undefined
        : step.call === call;
    const index = steps.findIndex((step, i) => i >= reached && fits(step));
    if (index >= 0) reached = index;
    else if (steps.some(fits)) yield `${call.call} ${call.id} took effect before an earlier call`;
    else
      yield `no value during ${call.call} ${call.id} explains ${call.error ?? JSON.stringify(call.output)}`;
  }
}

/** Checks that `get`, and the first state of `observe`, show a revision that was current during the call. */
function* checkReads(
  operations: readonly Operation[],
  stored: readonly Version[],
  faults: InjectedFaults,
): Generator<string> {
  for (const read of operations.filter(({ output }) => 'revision' in output)) {
    const version = stored.findLast(({ revision }) => revision <= numberOf(read.output, 'revision'))!;
    if (String(version.value) !== read.output['value'] || version.to < faults.backdate(read).invokedAt)
      yield `${read.call} ${read.id} returned ${JSON.stringify(read.output)}, which was not current`;
  }
}

/** Checks that each observer gets every new value in order, unless etcd compacted since its previous value. */
function* checkObservers(
  entries: readonly Entry[],
  stored: readonly Version[],
  faults: InjectedFaults,
): Generator<string> {
  for (const { what, client, at, facts } of notesOf(entries)) {
    if (what !== 'observed') continue;
    const after = stored.filter(({ revision }) => revision > numberOf(facts, 'previous'));
    const passed = after.filter(({ revision }) => revision <= numberOf(facts, 'revision'));
    const last = passed.pop();
    const [skipped] = passed;
    const since = stored.at(-1 - after.length)!.from;
    const where = `${client} observed ${JSON.stringify(facts)}`;
    if (String(last?.value) !== facts['value']) yield `${where}, which is not a new value`;
    else if (skipped && !faults.mayHaveCompacted({ from: since, to: at }))
      yield `${where}, and missed ${skipped.value}`;
  }
}
