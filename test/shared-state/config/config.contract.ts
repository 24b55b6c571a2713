import { describe, expect, it } from 'vitest';
import { type LiveValue, NotFoundError, type NameOrPath, put } from '../../../src/index.js';
import { configKey } from '../../../src/base/keys.js';
import { places, Harness } from '../../lock/harness.js';
import { outcome } from '../../lock/observe.js';
import type { Backend } from '../../store/contract.js';
import { eventually } from '../../support/eventually.js';
import { type Limits, limits, limitsLater, type LimitsInput } from './limits.js';
import { Reader } from './reader.js';

const slow = { rate: 1, burst: 1 };
const fast = { rate: 100, burst: 1 };

/** Tests the guarantees of live values and settings, which apply on every backend. */
export function configContract(start: () => Promise<Backend>): void {
  const harness = Harness.on(start);
  const untilEqual = (read: () => unknown, wanted: unknown): Promise<void> =>
    eventually(() => expect(read()).toEqual(wanted));

  describe.each(places)('a live value %s', (_, newPlace) => {
    const at = (
      place: NameOrPath = newPlace(),
    ): Record<'one' | 'other', LiveValue<Limits, LimitsInput>> & {
      key: string;
      raw: (text: string) => Promise<unknown>;
    } => {
      const key = configKey('conclave', place);
      return {
        one: harness.one.config(place, { schema: limits, fallback: { rate: 1 } }),
        other: harness.other.config(place, { schema: limitsLater }),
        key,
        raw: (text) => harness.one.store.put(key, text),
      };
    };

    it('changes from the fallback to the stored value, and back when the key is deleted', async () => {
      const { one, other, key } = at();
      expect(one.current).toEqual(slow);
      await one.ready();
      const seen = new Reader((options) => one.changes(options));
      expect(one.current).toEqual(slow);
      expect(one.revision).toBe(0n);

      const revision = await other.set({ rate: 100 });

      await untilEqual(() => one.current, fast);
      expect(one.revision).toBe(revision);
      await other.ready();
      expect(other.current).toEqual(fast);
      await other.clear();
      await untilEqual(() => one.current, slow);
      expect(await harness.keysBelow(key)).toEqual([]);
      expect(other.current).toEqual(fast); // `other` has no fallback
      await untilEqual(() => seen.seen, [slow, fast, slow]);
      expect(await seen.stop()).toBe('enough');
    });

    it('is stored as plain JSON that any client can write', async () => {
      const { one, key, raw } = at();
      await one.ready();
      await raw('{ "rate": 7 }');
      await untilEqual(() => one.current, { rate: 7, burst: 1 });
      await one.set({ rate: 8 });
      const { kvs } = await harness.other.store.get(key);
      expect(Buffer.from(kvs[0]?.value ?? []).toString()).toBe('{"rate":8}');
      expect(kvs[0]?.lease).toBe(0n);
      expect(one.current).toEqual({ rate: 8, burst: 1 }); // a client reads its own writes
    });

    it('reports an invalid value to every error reader and keeps the last valid value', async () => {
      const { one, key, raw } = at();
      await one.set({ rate: 100 });
      await one.ready();
      const readers = [1, 2].map(() => new Reader((options) => one.errors(options)));
      const changes = new Reader((options) => one.changes(options));
      await untilEqual(() => changes.seen, [fast]);

      await raw('{"rate":');
      await raw('{"rate":"many"}');
      await raw('{"rate":100}');
      await raw('{"rate":3}');

      await untilEqual(() => changes.last, { rate: 3, burst: 1 });
      expect(changes.seen).toEqual([fast, { rate: 3, burst: 1 }]);
      for (const { seen } of readers) {
        expect(seen).toMatchObject([
          {
            code: 'INVALID_VALUE',
            storedAt: { key },
            issues: [{ message: expect.stringContaining('JSON') as unknown }],
          },
          {
            code: 'INVALID_VALUE',
            storedAt: { key },
            issues: [{ message: 'expected a number', path: ['rate'] }],
          },
        ]);
      }
      expect(await Promise.all([...readers, changes].map((each) => each.stop()))).toEqual([
        'enough',
        'enough',
        'enough',
      ]);
    });

    it('is not ready until a valid value is stored, if it has no fallback', async () => {
      const { other, key, raw } = at();
      expect(() => other.current).toThrow(NotFoundError);
      expect(await outcome(other.ready())).toMatchObject({
        code: 'NOT_FOUND',
        message: expect.stringContaining(key) as unknown,
      });
      const problems = new Reader((options) => other.errors(options));
      await untilEqual(() => problems.seen.map(({ code }) => code), ['NOT_FOUND']);
      await raw('no');
      await untilEqual(() => problems.seen.map(({ code }) => code), ['NOT_FOUND', 'INVALID_VALUE']);
      expect(await outcome(other.ready())).toMatchObject({ code: 'INVALID_VALUE' });
      expect(() => other.current).toThrow(NotFoundError);

      await raw('{"rate":100}');

      await eventually(() => other.ready());
      expect(other.current).toEqual(fast);
      await problems.stop();
    });

    // guarantees.md: no-lost-update
    it('rejects a write from a client that has not seen the latest revision', async () => {
      const place = newPlace();
      const { one, other, raw } = at(place);
      await raw('{"rate":100}');
      expect(await outcome(one.set({ rate: 1 }))).toMatchObject({
        code: 'CONFLICT',
        message: expect.stringContaining('ready()') as unknown,
      });
      await one.ready();
      const first = await one.set({ rate: 1 });
      const second = await one.set({ rate: 2 });
      expect(await outcome(other.set({ rate: 3 }, { ifRevision: first }))).toMatchObject({
        code: 'CONFLICT',
      });
      expect(await other.set({ rate: 3 }, { ifRevision: second })).toBeGreaterThan(second);
      expect(await outcome(other.clear({ ifRevision: second }))).toMatchObject({ code: 'CONFLICT' });
      await harness.one.config(place).set({ rate: 4 }, { force: true });
      await harness.one.config(place).clear({ force: true });
      await harness.one.config(place).clear({ force: true }); // a no-op
      expect(await outcome(other.set({ rate: 5 }, { ifRevision: second }))).toMatchObject({
        code: 'CONFLICT',
      });
      await other.set({ rate: 5 }, { ifRevision: 0n });
    });

    it('loses no update when two clients update it concurrently', async () => {
      const { one, other } = at();
      await one.set({ rate: 0 });
      const more = ({ rate }: Limits): LimitsInput => ({ rate: rate + 1 });
      await Promise.all(Array.from({ length: 10 }, (_each, i) => (i % 2 ? one : other).update(more)));
      await other.ready();
      expect(other.current).toEqual({ rate: 10, burst: 1 });
    });

    it('refuses to store a value that fails the schema or cannot be encoded as JSON', async () => {
      const { one, key } = at();
      expect(await outcome(one.set({ rate: 'x' } as never))).toMatchObject({
        code: 'INVALID_VALUE',
        storedAt: undefined,
      });
      expect(await outcome(one.update(() => ({}) as never))).toMatchObject({ code: 'INVALID_VALUE' });
      expect(await outcome(harness.one.config(newPlace()).set(1n))).toBeInstanceOf(TypeError);
      expect(await outcome(one.update(() => Promise.reject(new Error('mine'))))).toMatchObject({
        message: 'mine',
      });
      expect(await harness.keysBelow(key)).toEqual([]);
    });
  });

  describe.each(places)('settings %s', (_, newPlace) => {
    // guarantees.md: consistent-settings
    it('reflect a single revision, with each setting validated separately', async () => {
      const place = newPlace();
      const settings = harness.one.settings(place, { schema: limits });
      const other = harness.other.settings(place, { schema: limitsLater });
      const { store } = harness.other;
      await settings.ready();
      expect([...settings.current]).toEqual([]);
      const changes = new Reader((options) => settings.changes(options));
      const problems = new Reader((options) => settings.errors(options));
      await untilEqual(() => changes.seen.length, 1);

      await other.set('b', { rate: 2 });
      await other.set('a/x', { rate: 1 });
      await harness.other.store.txn({
        then: [
          put(`${settings.prefix}a/x`, '{"rate":10}'),
          put(`${settings.prefix}b`, '"bad"'),
          put(`${settings.prefix}c`, '{"rate":3}'),
        ],
      });
      await store.remove(`${settings.prefix}b`);
      await other.delete('c', { force: true });

      const [a, b, c] = [10, 2, 3].map((rate) => ({ rate, burst: 1 }));
      await untilEqual(() => changes.seen.length, 6);
      expect([...settings.current]).toEqual([['a/x', a]]);
      expect(
        changes.seen.map(({ settings: all, changed, removed }) => ({
          all: [...all.keys()],
          changed,
          removed,
        })),
      ).toEqual([
        { all: [], changed: [], removed: [] },
        { all: ['b'], changed: ['b'], removed: [] },
        { all: ['a/x', 'b'], changed: ['a/x'], removed: [] },
        { all: ['a/x', 'b', 'c'], changed: ['a/x', 'c'], removed: [] },
        { all: ['a/x', 'c'], changed: [], removed: ['b'] },
        { all: ['a/x'], changed: [], removed: ['c'] },
      ]);
      expect([...changes.seen[3]!.settings.values()]).toEqual([a, b, c]);
      expect(problems.seen).toMatchObject([
        { code: 'INVALID_VALUE', storedAt: { key: `${settings.prefix}b` } },
      ]);
      expect(await settings.update('a/x', (value) => ({ rate: (value?.rate ?? 0) + 1 }))).toBe(
        settings.revision,
      );
      expect(settings.current.get('a/x')).toEqual({ rate: 11, burst: 1 });
      expect(await outcome(other.set('a/x', { rate: 0 }))).toMatchObject({ code: 'CONFLICT' });
      await Promise.all([changes.stop(), problems.stop()]);
    });
  });
}
