import { expect, it } from 'vitest';
import { SettingsSnapshot } from '../../../src/shared-state/config/snapshot.js';

it('a snapshot is sorted and does not change when new snapshots are derived from it', () => {
  let snapshot = new SettingsSnapshot<{ readonly value: number }>();
  const model = new Map<string, { readonly value: number }>();
  const kept: (readonly [SettingsSnapshot<{ readonly value: number }>, string])[] = [];
  const textOf = (entries: Iterable<readonly [string, { readonly value: number }]>): string =>
    JSON.stringify([...entries].sort(([one], [other]) => (one < other ? -1 : 1)));

  for (let i = 0; i < 3_000; i++) {
    const name = `n${(i * 7919) % 1_009}`;
    const value = i % 3 === 2 ? undefined : { value: i };
    snapshot = snapshot.with(name, value);
    if (value) model.set(name, value);
    else model.delete(name);
    expect(snapshot.get(name)).toBe(value);
    if (i % 100 === 0) kept.push([snapshot, textOf(model)]);
  }

  for (const [each, text] of kept) expect(JSON.stringify([...each.toMap((value) => value)])).toBe(text);
});
