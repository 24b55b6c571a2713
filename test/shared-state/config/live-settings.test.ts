import { describe, expect, it } from 'vitest';
import { put } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { limits } from './limits.js';
import { Reader } from './reader.js';

const at = 'conclave/config/s/';
const good = (rate: number): string => JSON.stringify({ rate });

describe('live settings', () => {
  // guarantees.md: last-good-value
  it('keep the last valid value of a setting that becomes invalid, unless it was deleted and re-created', async () => {
    await using world = await World.open();
    const client = await world.client();
    const settings = client.settings('s', { schema: limits });
    await world.store.txn({ then: [put(`${at}a`, good(1)), put(`${at}b`, good(1))] });
    await settings.ready();
    const a = settings.current.get('a');

    await world.store.txn({ then: [put(`${at}a`, 'bad'), put(`${at}b`, good(2))] });
    await world.settle();
    expect(settings.current.get('a')).toBe(a);
    expect(settings.current.get('b')?.rate).toBe(2);

    await world.store.remove(`${at}a`);
    await world.store.put(`${at}a`, 'bad again');
    await world.settle();
    expect([...settings.current.keys()]).toEqual(['b']);
    const late = new Reader((options) => settings.errors(options));
    await world.settle();
    expect(late.seen).toMatchObject([{ storedAt: { key: `${at}a` } }]);
    await late.stop();

    // The same applies if the client misses the deletion.
    world.partition(client, { refuses: true });
    await world.store.remove(`${at}b`);
    await world.store.put(`${at}b`, 'bad');
    await world.store.put('elsewhere', '');
    world.compact();
    world.heal(client);
    await world.advance(5_000);
    expect([...settings.current.keys()]).toEqual([]);
  });

  // guarantees.md: last-good-value
  it('report each invalid value once, even across compactions, and omit unchanged settings', async () => {
    await using world = await World.open();
    const client = await world.client();
    const settings = client.settings('s', { schema: limits });
    await world.store.put(`${at}a`, 'bad');
    const problems = new Reader((options) => settings.errors(options));
    const changes = new Reader((options) => settings.changes(options));
    await world.settle();
    world.compactUnderWatches(client);
    await world.advance(5_000);
    await world.store.put(`${at}b`, good(1));
    await world.store.put(`${at}b`, good(1));
    await world.store.put(`${at}c`, 'bad');
    await world.settle();

    expect(problems.seen.map(({ storedAt }) => storedAt?.key)).toEqual([`${at}a`, `${at}c`]);
    expect(changes.seen.map(({ changed }) => changed)).toEqual([[], ['b']]);
    await Promise.all([problems.stop(), changes.stop()]);
  });

  it('give a slow reader the difference from the last state that it received', async () => {
    await using world = await World.open();
    const settings = (await world.client()).settings<number>('s');
    await settings.set('gone', 0);
    const slow = settings.changes();
    expect((await slow.next()).value).toMatchObject({ changed: ['gone'], removed: [] });
    await settings.delete('gone');
    for (let i = 0; i < 100; i++) await settings.set('a', i);
    await settings.set('b', 1);
    await world.settle();
    const { value } = await slow.next();
    expect(value).toMatchObject({ changed: ['a'], removed: ['gone'] });
    for await (const { changed, settings: all } of slow)
      if (changed.includes('b')) {
        expect([...all]).toEqual([
          ['a', 99],
          ['b', 1],
        ]);
        break;
      }
  });

  // guarantees.md: no-lost-update
  it('use one read and one watch, and check writes for conflicts like a live value', async () => {
    await using world = await World.open();
    const client = await world.client();
    const settings = client.settings<number>('s');
    await Promise.all([settings.ready(), settings.ready(), settings.changes().next()]);
    expect(world.calls(client).map(({ method }) => method)).toEqual(['get', 'watch']);
    await settings.set('a', 1);
    expect(settings.current.get('a')).toBe(1);
    world.lagWatches(client, 1_000);
    await world.store.put(`${at}a`, '2');
    await expect(settings.set('a', 3)).rejects.toMatchObject({ code: 'CONFLICT' });
    await expect(settings.delete('a')).rejects.toMatchObject({ code: 'CONFLICT' });
    await world.advance(2_000);
    await world.run(settings.delete('a'));
    await world.run(settings.delete('a'));
    expect(settings.current.size).toBe(0);
  });
});

describe('a change to one of thousands of settings', () => {
  /** Counts the validations caused by ten sequential updates among `count` settings. */
  async function workOf(count: number): Promise<number> {
    await using world = await World.open();
    let checked = 0;
    const schema: typeof limits = {
      '~standard': {
        ...limits['~standard'],
        validate: (value) => {
          checked++;
          return limits['~standard'].validate(value);
        },
      },
    };
    const settings = (await world.client()).settings('s', { schema });
    for (let i = 0; i < count; i += 100)
      await world.store.txn({
        then: Array.from({ length: 100 }, (_, j) => put(`${at}${i + j}`, good(i + j))),
      });
    const changes = new Reader((options) => settings.changes(options));
    await settings.ready();
    await world.settle();
    checked = 0;
    for (let i = 0; i < 10; i++) {
      await world.store.put(`${at}${i}`, good(-1));
      await world.settle();
    }
    expect(changes.seen.map(({ changed }) => changed).slice(1)).toEqual(
      Array.from({ length: 10 }, (_, i) => [String(i)]),
    );
    await changes.stop();
    return checked;
  }

  it('validates only that setting', async () => {
    expect(await workOf(2_000)).toBe(10);
  });

  it('leaves earlier states intact, so each still reflects its own revision when read later', async () => {
    await using world = await World.open();
    const settings = (await world.client()).settings<number>('s');
    const model = new Map<string, number>();
    const expected: (readonly (readonly [string, number])[])[] = [];
    const changes = new Reader((options) => settings.changes(options));
    await world.settle();
    for (let i = 0; i < 400; i++) {
      const name = String((i * 7919) % 257);
      if (i % 5 === 4 && model.has(name)) {
        await world.store.remove(at + name);
        model.delete(name);
      } else {
        await world.store.put(at + name, String(i));
        model.set(name, i);
      }
      expected.push([...model].sort(([one], [other]) => (one < other ? -1 : 1)));
      await world.settle();
    }

    const states = changes.seen.slice(1).map((change) => [...change.settings]);
    expect(states).toEqual(expected);
    expect(changes.last?.settings).toBe(settings.current);
    await changes.stop();
  });
});
