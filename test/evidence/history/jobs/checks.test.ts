import { describe, expect, it } from 'vitest';
import { lateEvent, nemesis } from '../injected-faults.js';
import type { Change, Entry, Facts, Note } from '../record.js';
import { checkClearFinished } from './check-clear-finished.js';
import { checkDependencies } from './check-dependencies.js';
import { checkDrained } from './check-operators.js';
import { checkEnqueues, checkOutbox } from './check-producers.js';
import { checkRecent } from './check-recent.js';
import { checkTable, rowsReached } from './check-table.js';
import { checkAcks, checkDeliveries, checkStarts } from './check-workers.js';
import { JobHistory } from './job-history.js';
import { fingerprint, type Payload } from './payload.js';

/** The keys that a transaction writes, or deletes if the value is null. */
type Transaction = Readonly<Record<string, object | string | null>>;

const value: Payload = { tag: 't', via: 'enqueue', options: { priority: 0, attempts: 2 } };
const body = { value, ...value.options, place: 'q/ready/0/1-0/j' };
const record = { failures: 0, crashes: 0 };
const enqueue: Transaction = { 'job/j': body, 'ready/0/1-0/j': record };
const claim: Transaction = { 'ready/0/1-0/j': null, 'active/j': record, 'active/j/w': {} };
const finish: Transaction = { 'active/j': null, 'active/j/w': null, 'job/j': null };
const requeue = (next: object): Transaction => ({
  'active/j': null,
  'active/j/w': null,
  'ready/0/1-0/j': next,
});

/** The nth transaction has revision and time n. */
function historyOf(transactions: readonly Transaction[], entries: readonly Entry[] = []): JobHistory {
  const changes = transactions.flatMap((transaction, i) =>
    Object.entries(transaction).map(([key, content]): Change => ({
      ...{ revision: i + 1, at: i + 1, createRevision: i + 1, version: 1, lease: '0' },
      type: content === null ? 'delete' : 'put',
      key: `q/${key}`,
      value: typeof content === 'string' ? content : JSON.stringify(content),
    })),
  );
  return new JobHistory(entries, changes, 'q/');
}

function note(what: string, facts: Facts): Note {
  return { kind: 'note', at: 2.5, client: 'c', on: 'q', what, facts };
}

function call(name: string, input: Facts, output: Facts = {}): Entry[] {
  return [
    { kind: 'invoke', at: 0, client: 'c', id: name, call: name, on: 'q', input },
    { kind: 'return', at: 9, id: name, outcome: 'ok', output },
  ];
}

const completing = note('completing', { id: 'j', token: 2 });
const started = note('started', { id: 'j', token: 2, tag: 't', value: fingerprint(value) });

function violatedRules(history: JobHistory): string[] {
  const checks = [checkTable, checkEnqueues, checkDeliveries, checkAcks];
  const violations = [...history.timeline.violations, ...checks.flatMap((check) => check(history))];
  return [...violations, ...checkOutbox(history, 'q/row/')].map(({ rule }) => rule);
}

describe('the checkers of job histories', () => {
  it('accept a job that is enqueued, claimed and acknowledged, and name the rows', () => {
    const history = historyOf([enqueue, claim, finish], [started, completing]);
    expect(violatedRules(history)).toEqual([]);
    expect(checkDrained(history)).toEqual([]);
    expect(rowsReached(history)).toEqual(['enqueue', 'claim', 'ack']);
  });

  it.each([
    ['is delayed until after the start', { client: 'c', forMs: 48 }, []],
    ['has arrived', { client: 'c', forMs: 45 }, ['start']],
    ['is delayed for another client', { client: 'd', forMs: 48 }, ['start']],
  ])('check a start after a pause whose event %s', (_, facts, rules) => {
    const late = { ...note(lateEvent, facts), client: nemesis, at: 3 };
    const history = historyOf([enqueue, claim, { 'workers/paused': {} }], [late, { ...started, at: 50 }]);
    expect(checkStarts(history).map(({ rule }) => rule)).toEqual(rules);
  });

  it('report a job that remains at the end', () => {
    expect(checkDrained(historyOf([enqueue])).map(({ rule }) => rule)).toContain('lost');
  });

  it.each([
    { hasDependents: false, overQuotaAt: 3.5, compactedAt: 4.5, rules: [] },
    { hasDependents: false, overQuotaAt: 3.5, compactedAt: 1, rules: ['dependency'] },
    { hasDependents: false, overQuotaAt: 4.5, compactedAt: 4.5, rules: ['dependency'] },
    { hasDependents: true, overQuotaAt: 3.5, compactedAt: 4.5, rules: ['dependency'] },
  ])(
    'check the dead dependent of a job that left no outcome: %j',
    ({ hasDependents, overQuotaAt, compactedAt, rules }) => {
      const fault = (what: string, at: number): Entry => ({
        ...note(what, { do: what }),
        client: nemesis,
        at,
      });
      const history = historyOf(
        [
          { ...enqueue, 'job/j': { ...body, hasDependents } },
          { 'job/k': { ...body, place: 'q/held/k' }, 'held/k': { ...record, after: [{ id: 'j' }] } },
          claim,
          finish,
          { 'job/k': null, 'held/k': null, 'dead/k': { body, record } },
        ],
        [fault('noSpace', overQuotaAt), fault('compact', compactedAt)],
      );
      expect(checkDependencies(history).map(({ rule }) => rule)).toEqual(rules);
    },
  );

  it.each<[string, string, Transaction[], Entry[]]>([
    ['a job in two states', 'layout', [enqueue, { 'delayed/5/j': record }], []],
    ['a body without a state', 'layout', [{ 'job/j': body }], []],
    ['a slot without a job', 'slot', [{ 'slot/g/0': 'j' }], []],
    ['two claims', 'exclusive', [enqueue, claim, { 'active/j/x': {} }], []],
    ['two handlers under one claim', 'exclusive', [enqueue, claim], [started, started]],
    ['a running job that vanishes without an ack', 'lost', [enqueue, claim, finish], []],
    ['a waiting job that vanishes', 'lost', [enqueue, { 'job/j': null, 'ready/0/1-0/j': null }], []],
    ['an accepted job that is never stored', 'lost', [], call('enqueue', { tag: 't' }, { isStored: true })],
    ['an outbox row that is never enqueued', 'lost', [{ 'row/t': '' }], []],
    [
      'a rejected job that is stored',
      'result',
      [enqueue],
      call('enqueue', { tag: 't' }, { isStored: false }),
    ],
    ['an uncounted failure', 'table', [enqueue, claim, requeue({ ...record, because: 'failed' })], []],
    [
      'a crash of a live worker',
      'table',
      [enqueue, claim, requeue({ ...record, crashes: 1, because: 'crashed' })],
      [],
    ],
    [
      'a ready job that moves for no reason',
      'table',
      [enqueue, { 'ready/0/1-0/j': null, 'ready/0/2-0/j': record }],
      [],
    ],
    [
      'a job that yields its slot for no reason',
      'table',
      [enqueue, { 'ready/0/1-0/j': null, 'group/g/0/1-0/j': record }],
      [],
    ],
    [
      'an admission to another group',
      'slot',
      [enqueue, { 'ready/0/1-0/j': { ...record, admission: { group: 'g' } } }],
      [],
    ],
    ['an ack without effect', 'ack', [enqueue, claim], call('ack', { id: 'j', token: 2 })],
  ])('report %s', (_, rule, transactions, entries) => {
    expect(violatedRules(historyOf(transactions, entries))).toContain(rule);
  });
});

describe('the checkers of finished jobs', () => {
  /** The name of a record whose writer knew revision 2. */
  const name = 'fffffffffffffffd-ffffffff/j';
  const key = `recent/completed/${name}`;
  const stored = { state: 'completed', value, attempts: 1 };
  const running = [enqueue, { ...claim, 'active/j': { ...record, holder: { name: 'c' } } }];
  const recorded = [...running, { ...finish, [key]: stored }];
  const completed = [...running, { ...finish, 'result/j': { state: 'completed', at: 0 } }];
  /** The job changes once more after the trim. Its worker need not know of a cancel request. */
  const finishedAfterTrim = (floor: string, change: Transaction = { 'cancel/j': {} }): Transaction[] => [
    ...running,
    { 'recent/floor/completed': floor },
    change,
    { ...finish, 'cancel/j': null, 'result/j': { state: 'completed' } },
  ];
  const dependent = {
    'job/k': { ...body, place: 'q/held/k' },
    'held/k': { ...record, after: [{ id: 'j' }] },
  };
  const keeping = (keepRecent: number): Entry => note('keepRecent', { value: keepRecent });
  const clearing = (start: number, count: number, olderThanMs = 0): Entry[] => [
    ...call('clearFinished', { name: 'n', olderThanMs }, { count }),
    note('clearing', { name: 'n', start, wallTime: 300 }),
  ];

  it.each<[string, string[], Transaction[], Entry[]]>([
    ['a finish with its record', [], recorded, [keeping(1)]],
    ['a record without a finish', ['record'], [{ [key]: stored }], [keeping(1)]],
    ['a missing record', ['record-count'], completed, [keeping(1)]],
    [
      'a missing record above the floor',
      ['record-count'],
      finishedAfterTrim('fffffffffffffffe-ffffffff/k'),
      [keeping(1)],
    ],
    ['a floor that has passed the claim', [], finishedAfterTrim(name), [keeping(1)]],
    [
      'a floor that has passed the claim, but not a step',
      ['record-count'],
      finishedAfterTrim(name, { 'job/j': { ...body, steps: { a: 1 } } }),
      [keeping(1)],
    ],
    ['a record without the option', ['record-count'], recorded, [keeping(0)]],
    [
      'a record beyond the floor',
      ['record-floor'],
      [...recorded, { 'recent/floor/completed': name }],
      [keeping(1)],
    ],
    ['a trim of the only record', ['record-kept'], [...recorded, { [key]: null }], [keeping(1)]],
    ['a cleared record', [], [...recorded, { [key]: null }], [keeping(1), ...clearing(3, 0)]],
    ['a cleared outcome', [], [...completed, { 'result/j': null }], clearing(3, 1)],
    [
      'an outcome that is newer than the call',
      ['cleared'],
      [...completed, { 'result/j': null }],
      clearing(2, 0),
    ],
    ['an outcome that is just old enough', [], [...completed, { 'result/j': null }], clearing(3, 1, 300)],
    ['an outcome that is too young', ['cleared'], [...completed, { 'result/j': null }], clearing(3, 0, 301)],
    ['a cleared dependency', ['cleared'], [...completed, dependent, { 'result/j': null }], clearing(4, 0)],
    ['a spared dependency', [], [...completed, dependent], clearing(4, 0)],
    ['an outcome that a call left', ['result'], completed, clearing(3, 0)],
  ])('check %s', (_, rules, transactions, entries) => {
    const history = historyOf(transactions, entries);
    const violations = [...checkRecent(history), ...checkClearFinished(history)];
    expect(violations.map(({ rule }) => rule)).toEqual(rules);
  });

  it.each([
    { entries: clearing(3, 1), rules: [] },
    { entries: [], rules: ['result'] },
  ])('accept a second job of an outbox row only after clearFinished: $rules', ({ entries, rules }) => {
    const row = { ...body, value: { ...value, tag: 'j' } };
    const relayed = { ...enqueue, 'job/j': row };
    const history = historyOf(
      [{ ...relayed, 'row/j': '' }, ...completed.slice(1), { 'result/j': null }, relayed],
      entries,
    );
    expect(checkOutbox(history, 'q/row/').map(({ rule }) => rule)).toEqual(rules);
  });
});
