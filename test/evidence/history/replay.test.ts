import { expect, it } from 'vitest';
import { mutex } from './lock-kinds.js';
import type { Change } from './record.js';
import { checkReplay } from './replay.js';
import { lockHistory } from './synthetic/lock-history.js';

const { changes } = lockHistory({
  seed: 1,
  kind: mutex,
  ticketPrefix: 'conclave/lock/it/',
  rounds: 20,
  losses: 0.2,
});
const later = changes.findIndex(({ version, revision }) => version > 1 && revision > 20);
const deletion = changes.findIndex(({ type }) => type === 'delete');

function problems(all: readonly Change[], options = {}): string[] {
  return checkReplay(all, options).map(({ what }) =>
    what.replace(/^revision [\d.]+, (put|delete) \S+: /, ''),
  );
}

it('accepts a valid sequence of changes', () => {
  expect(changes.length).toBeGreaterThan(40);
  expect(checkReplay(changes)).toEqual([]);
});

it('detects any missing change', () => {
  for (let i = 1; i < changes.length - 1; i++) expect(problems(changes.toSpliced(i, 1))).not.toEqual([]);
});

it("detects a missing change when only some keys were watched, if the key's own history shows the gap", () => {
  expect(problems(changes.toSpliced(later, 1), { isComplete: false })).not.toEqual([]);
  expect(
    problems(
      changes.filter(({ key }) => key.startsWith('app')),
      { isComplete: false },
    ),
  ).toEqual([]);
});

it.each<[string, number, Partial<Change>]>([
  ['came after revision', later, { revision: 3 }],
  ['was seen at', later, { at: 0 }],
  ['its create revision is', later, { createRevision: 7 }],
  ['it is version', later, { version: 9 }],
  ['the key did not exist', deletion, { key: 'conclave/lock/it/absent' }],
  ['a delete must be empty', deletion, { value: 'x' }],
])('reports an inconsistent change with "%s..."', (what, index, change) => {
  const corrupted = changes.with(index, { ...changes[index]!, ...change });
  expect(problems(corrupted)).toContainEqual(expect.stringMatching(`^${what}`));
});

it('detects a transaction that changes a key twice', () => {
  const twice = { ...changes[later]!, version: changes[later]!.version + 1 };
  expect(problems(changes.toSpliced(later + 1, 0, twice))).toContain(
    'the second change of one key in one transaction',
  );
});
