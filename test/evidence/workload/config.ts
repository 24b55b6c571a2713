import { type Conclave, isConclaveError, type LiveValue } from '../../../src/index.js';
import { textOf } from '../history/facts.js';
import { checkUnexpectedErrors } from '../history/invariants/reasons.js';
import { afterCompactions, type MaySkip } from '../history/invariants/skipped-changes.js';
import { type Change, type Note, notesOf, operationsOf, type Operation } from '../history/record.js';
import { grouped } from './grouped.js';
import type { WorkloadContext, Workload } from './workload.js';

const name = 'c';
const counter = 'n';
const liveValues = new WeakMap<Conclave, LiveValue<string>>();

/** Clients set one value, increment another, and verify that they are notified of what is stored. */
// guarantees.md: value-order
export const config: Workload = {
  name: 'config',
  sometimes: ['set: ok', 'set: CONFLICT', 'count: ok', 'value'],

  async runRound(context) {
    const { random, signal, conclave } = context;
    const value = liveValues.get(conclave) ?? watch(context);
    const roll = random.next();
    if (roll < 0.4) {
      const tag = `${context.name}/${random.uint32()}`;
      const force = random.next() < 0.5;
      const revision = await context.call('set', name, { tag }, () => value.set(tag, { force }));
      await untilObserved(context, value, revision);
    } else if (roll < 0.7) {
      const sum = conclave.config(counter, { fallback: 0 });
      await context.call('count', counter, {}, () => sum.update((last) => last + 1, { signal }));
    } else {
      const { kvs } = await conclave.store.get(value.key, { signal });
      if (kvs[0]) await untilObserved(context, value, kvs[0].modRevision);
    }
  },

  async finish({ conclave }) {
    for (const each of [name, counter]) await conclave.config(each).clear({ force: true });
  },

  check({ entries, changes, namespace }) {
    const operations = operationsOf(entries);
    const putsOf = (each: string): Change[] =>
      changes.filter(({ key, type }) => key === `${namespace}/config/${each}` && type === 'put');
    const storedAt = (each: string): unknown[] =>
      putsOf(each).map(({ value }) => JSON.parse(value) as unknown);
    const written = storedAt(name).map(String);
    const maySkip = afterCompactions({ entries, changes });
    const received = grouped(
      notesOf(entries).filter(({ what }) => what === 'value'),
      ({ client }) => client,
    );
    const unread = [...received].flatMap(([client, notes]) => {
      const problem = missedBy(notes, putsOf(name), maySkip);
      return problem === undefined ? [] : [{ rule: 'I7', what: `${client} ${problem}` }];
    });
    const writeProblems = [
      ...checkSets(operations, written),
      ...checkCounts(operations, storedAt(counter).map(Number)),
    ].map((what) => ({ rule: 'I3', what }));
    return [...unread, ...writeProblems, ...checkUnexpectedErrors(operations)];
  },
};

function watch(context: WorkloadContext): LiveValue<string> {
  const { conclave, signal } = context;
  const value = conclave.config<string>(name, { fallback: '' });
  liveValues.set(conclave, value);
  const read = async (): Promise<void> => {
    for await (const each of value.changes({ signal }))
      if (each !== '') context.note('value', name, { value: each });
  };
  read().catch((error: unknown) => {
    if (error !== signal.reason && !isConclaveError(error, 'CLOSED'))
      context.note('value', name, { value: String(error) });
  });
  return value;
}

/** Resolves when the client has been notified of this revision. A missed notification blocks the client. */
async function untilObserved(
  context: WorkloadContext,
  value: LiveValue<string>,
  revision: bigint,
): Promise<void> {
  while (value.revision < revision && !context.signal.aborted) await context.pause(20);
}

/** Checks that a reader received the stored values in order. Returns a description of the first violation. */
function missedBy(received: readonly Note[], puts: readonly Change[], maySkip: MaySkip): string | undefined {
  const written = puts.map(({ value }) => String(JSON.parse(value)));
  let last = -1;
  for (const { facts, at } of received) {
    const value = textOf(facts, 'value');
    const index = written.indexOf(value);
    if (index <= last) return `observed ${value} after ${written[last]}`;
    const previous = puts[last];
    if (previous && index > last + 1 && !maySkip(previous.revision, at)) return `missed ${written[last + 1]}`;
    last = index;
  }
  return undefined;
}

/** Checks that each confirmed `set` is stored once, and that a rejected one is not stored. */
function* checkSets(operations: readonly Operation[], written: readonly string[]): Generator<string> {
  const sets = new Map(
    operations.filter(({ call }) => call === 'set').map((each) => [textOf(each.input, 'tag'), each.outcome]),
  );
  for (const tag of written) if (!sets.has(tag)) yield `${tag} is stored, but no client set it`;
  for (const [tag, outcome] of sets) {
    const times = written.filter((each) => each === tag).length;
    if (times > 1 || (times === 1 && outcome === 'no') || (times === 0 && outcome === 'ok'))
      yield `${tag} was stored ${times} times, but the outcome of its call was ${outcome}`;
  }
}

/**
 * Checks that each stored count is one more than the previous one, and that each increment is applied once.
 */
function* checkCounts(operations: readonly Operation[], counts: readonly number[]): Generator<string> {
  const counted = operations.filter(({ call }) => call === 'count');
  const done = counted.filter(({ outcome }) => outcome === 'ok').length;
  const maybe = counted.filter(({ outcome }) => outcome === 'unknown').length;
  if (counts.some((count, i) => count !== i + 1)) yield `the counter had the values ${counts.join()}`;
  if (counts.length < done || counts.length > done + maybe)
    yield `${done} increments were confirmed and ${maybe} are unknown, but the counter is ${counts.length}`;
}
