import { type Conclave, isConclaveError, type LiveValue } from '../../../src/index.js';
import { textOf } from '../history/facts.js';
import { judgeErrors } from '../history/invariants/reasons.js';
import { notesOf, operationsOf, type Operation } from '../history/record.js';
import { grouped } from './grouped.js';
import { mayHaveLostHistory } from './struck.js';
import type { Desk, Workload } from './workload.js';

const name = 'c';
const counter = 'n';
const followed = new WeakMap<Conclave, LiveValue<string>>();

/** Clients set one value, increment another, and verify that they are notified of what is stored. */
// guarantees.md: value-order
export const config: Workload = {
  name: 'config',
  sometimes: ['set: ok', 'set: CONFLICT', 'count: ok', 'value'],

  async turn(desk) {
    const { random, signal, conclave } = desk;
    const value = followed.get(conclave) ?? follow(desk);
    const dice = random.next();
    if (dice < 0.4) {
      const tag = `${desk.name}/${random.uint32()}`;
      const force = random.next() < 0.5;
      const revision = await desk.call('set', name, { tag }, () => value.set(tag, { force }));
      await sees(desk, value, revision);
    } else if (dice < 0.7) {
      const sum = conclave.config(counter, { fallback: 0 });
      await desk.call('count', counter, {}, () => sum.update((last) => last + 1, { signal }));
    } else {
      const { kvs } = await conclave.store.get(value.key, { signal });
      if (kvs[0]) await sees(desk, value, kvs[0].modRevision);
    }
  },

  async finish({ conclave }) {
    for (const each of [name, counter]) await conclave.config(each).clear({ force: true });
  },

  judge({ entries, changes, namespace }) {
    const operations = operationsOf(entries);
    const storedAt = (each: string): unknown[] =>
      changes
        .filter(({ key, type }) => key === `${namespace}/config/${each}` && type === 'put')
        .map(({ value }) => JSON.parse(value) as unknown);
    const written = storedAt(name).map(String);
    const told = grouped(
      notesOf(entries).filter(({ what }) => what === 'value'),
      ({ client }) => client,
    );
    const unread = [...told].flatMap(([client, notes]) => {
      const values = notes.map(({ facts }) => textOf(facts, 'value'));
      const wrong = missedBy(values, written, { isWhole: !mayHaveLostHistory(entries) });
      return wrong === undefined ? [] : [{ rule: 'I7', what: `${client} ${wrong}` }];
    });
    const wrongWrites = [
      ...judgeSets(operations, written),
      ...judgeCounts(operations, storedAt(counter).map(Number)),
    ].map((what) => ({ rule: 'I3', what }));
    return [...unread, ...wrongWrites, ...judgeErrors(operations)];
  },
};

function follow(desk: Desk): LiveValue<string> {
  const { conclave, signal } = desk;
  const value = conclave.config<string>(name, { fallback: '' });
  followed.set(conclave, value);
  const read = async (): Promise<void> => {
    for await (const each of value.changes({ signal }))
      if (each !== '') desk.note('value', name, { value: each });
  };
  read().catch((error: unknown) => {
    if (error !== signal.reason && !isConclaveError(error, 'CLOSED'))
      desk.note('value', name, { value: String(error) });
  });
  return value;
}

/** Resolves when the client has been notified of this revision. A missed notification blocks the client. */
async function sees(desk: Desk, value: LiveValue<string>, revision: bigint): Promise<void> {
  while (value.revision < revision && !desk.signal.aborted) await desk.pause(20);
}

/** Checks that a reader received the stored values in order. Returns a description of the first violation. */
function missedBy(
  told: readonly string[],
  written: readonly string[],
  { isWhole }: { readonly isWhole: boolean },
): string | undefined {
  let last = -1;
  for (const value of told) {
    const at = written.indexOf(value);
    if (at <= last) return `was told of ${value} after ${written[last]}`;
    if (isWhole && last >= 0 && at > last + 1) return `was not told of ${written[last + 1]}`;
    last = at;
  }
  return undefined;
}

/** Checks that each confirmed `set` is stored once, and that a rejected one is not stored. */
function* judgeSets(operations: readonly Operation[], written: readonly string[]): Generator<string> {
  const sets = new Map(
    operations.filter(({ call }) => call === 'set').map((each) => [textOf(each.input, 'tag'), each.outcome]),
  );
  for (const tag of written) if (!sets.has(tag)) yield `${tag} is there, and nobody has set it`;
  for (const [tag, outcome] of sets) {
    const times = written.filter((each) => each === tag).length;
    if (times > 1 || (times === 1 && outcome === 'no') || (times === 0 && outcome === 'ok'))
      yield `${tag} was stored ${times} times, and its client was told: ${outcome}`;
  }
}

/**
 * Checks that each stored count is one more than the previous one, and that each increment is applied once.
 */
function* judgeCounts(operations: readonly Operation[], counts: readonly number[]): Generator<string> {
  const counted = operations.filter(({ call }) => call === 'count');
  const done = counted.filter(({ outcome }) => outcome === 'ok').length;
  const maybe = counted.filter(({ outcome }) => outcome === 'unknown').length;
  if (counts.some((count, i) => count !== i + 1)) yield `it was counted ${counts.join()}`;
  if (counts.length < done || counts.length > done + maybe)
    yield `${done} have counted, and ${maybe} perhaps: it is ${counts.length}`;
}
