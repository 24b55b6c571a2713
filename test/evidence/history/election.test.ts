import { expect, it } from 'vitest';
import { electionCalls } from './election-calls.js';
import { checkObservers, leaderStatesIn } from './invariants/observers.js';
import { lifetimesOf } from './lifetimes.js';
import { electionModel } from './models/election.js';
import { type Entry, type Facts, notesOf, operationsOf } from './record.js';
import { electionHistory } from './synthetic/election-history.js';
import { type SyntheticHistory, HistoryBuilder } from './synthetic/history-builder.js';
import { linearize } from './wgl.js';

function verdict({ entries, changes }: SyntheticHistory): string {
  return linearize(electionModel, electionCalls(operationsOf(entries), changes)).kind;
}

function observers({ entries, changes }: SyntheticHistory): string[] {
  const states = leaderStatesIn(lifetimesOf(changes), 'conclave/election/it/');
  return checkObservers(notesOf(entries), states).map(({ what }) => what);
}

/** Changes the output of the nth call of this kind that returned a leader. */
function withOutput(
  history: SyntheticHistory,
  call: string,
  change: (output: Facts) => Facts,
  nth = 10,
): SyntheticHistory {
  const ids = operationsOf(history.entries)
    .filter((each) => each.call === call && each.output['token'] !== undefined)
    .map(({ id }) => id);
  const entries = history.entries.map((entry): Entry =>
    entry.kind === 'return' && entry.id === ids[nth] ? { ...entry, output: change(entry.output) } : entry,
  );
  return { ...history, entries };
}

function withNote(history: SyntheticHistory, change: (facts: Facts) => Facts, nth = 30): SyntheticHistory {
  const note = notesOf(history.entries).filter(({ facts }) => facts['token'] !== undefined)[nth]!;
  const entries = history.entries.map((entry) =>
    entry === note ? { ...note, facts: change(note.facts) } : entry,
  );
  return { ...history, entries };
}

it('accepts correct histories', () => {
  for (let seed = 1; seed <= 5; seed++) {
    for (const more of [{}, { losses: 0.2 }, { losses: 0.2, unknown: 0.1 }]) {
      const history = electionHistory({ seed, rounds: 40, ...more });
      expect(verdict(history)).toBe('linearizable');
      expect(observers(history)).toEqual([]);
      expect(notesOf(history.entries).length).toBeGreaterThan(50);
    }
  }
});

it.each<[string, string, (output: Facts) => Facts]>([
  ['a term that is smaller than an earlier one', 'campaign', (output) => ({ ...output, token: 2 })],
  ['a leader that never existed', 'leader', ({ value }) => ({ value, token: 1 })],
  ['a value that was not proclaimed', 'leader', ({ token }) => ({ token, value: 'x' })],
])('the model rejects %s', (_, call, change) => {
  const history = electionHistory({ seed: 3, rounds: 40, losses: 0.1, unknown: 0.05 });
  expect(verdict(withOutput(history, call, change))).toBe('illegal');
});

it('the model rejects a read that finds no leader while there is one', () => {
  const history = electionHistory({ seed: 4, rounds: 40 });
  const verdicts = Array.from({ length: 12 }, (_, nth) =>
    verdict(withOutput(history, 'leader', () => ({}), nth)),
  );
  expect(verdicts).toContain('illegal'); // for a read during which the leader did not change
});

it('the model rejects two concurrent leaders', () => {
  const history = electionHistory({ seed: 4, rounds: 40 });
  const campaigns = operationsOf(history.entries).filter(
    ({ call, outcome }) => call === 'campaign' && outcome === 'ok',
  );
  const waiting = campaigns.find(({ invokedAt, returnedAt }) => returnedAt - invokedAt > 5)!;
  const entries = history.entries.map((entry) =>
    entry.kind === 'return' && entry.id === waiting.id ? { ...entry, at: waiting.invokedAt + 2 } : entry,
  );
  expect(verdict({ ...history, entries })).toBe('illegal');
});

it.each<[string, (facts: Facts) => Facts]>([
  ['a leader that never existed', (facts) => ({ ...facts, token: 1 })],
  ['a value that was never proclaimed', (facts) => ({ ...facts, value: 'x' })],
  ['a candidate that did not lead at that revision', (facts) => ({ ...facts, revision: 2 })],
])('detects an observer that was notified of %s', (_, change) => {
  const history = withNote(electionHistory({ seed: 5, rounds: 40 }), change);
  expect(observers(history)).toEqual([expect.stringMatching(/^o\d observed/)]);
});

it('detects an observer that was notified of an old leader after a newer one', () => {
  const history = electionHistory({ seed: 5, rounds: 40 });
  const withoutRevision = (facts: Facts): Facts => ({ token: facts['token'], value: facts['value'] });
  const notes = notesOf(history.entries).filter(
    ({ client, facts }) => client === 'o1' && facts['token'] !== undefined,
  );
  const old = notes[3]!;
  const entries = history.entries.map((entry) =>
    entry.kind === 'note'
      ? { ...entry, facts: withoutRevision(entry === notes[30] ? old.facts : entry.facts) }
      : entry,
  );
  expect(observers({ ...history, entries })).toEqual([
    expect.stringMatching(/^o1 observed .*: no such state after/),
  ]);
});

it('detects an observer that saw no leader between two immediately consecutive leaders', () => {
  const builder = new HistoryBuilder(1);
  builder.put('conclave/election/it/a-1', { value: 'a' });
  builder.put('conclave/election/it/b-1', { value: 'b' });
  builder.delete('conclave/election/it/a-1');
  const notify = (facts: Facts): void => builder.note('o', 'leader', 'it', facts);
  notify({ token: 2, value: 'a' });
  notify({ token: 3, value: 'b' });
  expect(observers(builder)).toEqual([]);

  builder.entries.splice(1, 0, { ...notesOf(builder.entries)[0]!, facts: {} });
  expect(observers(builder)).toEqual([expect.stringMatching(/^o observed \{\}: no such state/)]);
});

it('detects an observer that saw the same leader twice, or missed a change', () => {
  const builder = new HistoryBuilder(1);
  for (const each of ['a', 'b', 'c']) {
    builder.put(`conclave/election/it/${each}-1`, { value: each });
    builder.delete(`conclave/election/it/${each}-1`);
  }
  const countViolations = (...facts: Facts[]): number => {
    const notes = facts.map((each) => {
      return { kind: 'note' as const, at: 0, client: 'o', what: 'leader', on: 'it', facts: each };
    });
    const states = leaderStatesIn(lifetimesOf(builder.changes), 'conclave/election/it/');
    return checkObservers(notes, states, () => false).length;
  };
  const [a, b] = [
    { token: 2, value: 'a' },
    { token: 4, value: 'b' },
  ];
  expect(countViolations(a, {}, b)).toBe(0);
  expect(countViolations(b, {})).toBe(0); // an observer that started later
  expect(countViolations(a, a)).toBe(1);
  expect(countViolations(a, b)).toBe(1);
});

it('accepts a successor that leads after a transfer, before the old leader calls resign', () => {
  const builder = new HistoryBuilder(1);
  const [first, next] = ['conclave/election/it/a-1', 'conclave/election/it/b-1'];
  const lead = builder.invoke('a', 'campaign', 'it', { value: 'a' });
  const wait = builder.invoke('b', 'campaign', 'it', { value: 'b' });
  const token = builder.put(first, { value: 'a' }, 'a');
  const later = builder.put(next, { value: 'b' }, 'b');
  builder.now++;
  builder.return(lead, 'ok', { key: first, token });
  const transfer = builder.invoke('a', 'transfer', 'it', { key: first, token, to: next });
  builder.now++;
  builder.return(wait, 'ok', { key: next, token: later });
  builder.now++;
  builder.return(transfer, 'ok');
  const resign = builder.invoke('a', 'resign', 'it', { key: first, token });
  builder.now++;
  builder.delete(first); // observed late
  builder.now++;
  builder.return(resign, 'ok');
  expect(verdict(builder)).toBe('linearizable');
  const entries = builder.entries.filter((entry) => !('id' in entry) || entry.id !== transfer);
  expect(verdict({ entries, changes: builder.changes })).toBe('illegal');
});
