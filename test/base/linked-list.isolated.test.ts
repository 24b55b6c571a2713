import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { describe, expect, it } from 'vitest';

import { type Link, LinkedList } from '../../src/base/linked-list.js';

function valuesOf<T>(list: LinkedList<T>): T[] {
  const values: T[] = [];
  list.forEach((value) => values.push(value));
  return values;
}

describe('a linked list', () => {
  it('keeps its values in insertion order', () => {
    const list = new LinkedList<string>();
    const [a, b, c] = [list.add('a'), list.add('b'), list.add('c')];
    list.remove(b);
    list.remove(b);
    expect(valuesOf(list)).toEqual(['a', 'c']);
    list.remove(a);
    expect(list.first).toBe('c');
    list.add('d');
    list.remove(c);
    expect([valuesOf(list), list.isEmpty]).toEqual([['d'], false]);
  });

  it('is empty after all values are removed, and can be reused', () => {
    const list = new LinkedList<string>();
    list.remove(list.add('a'));
    expect([list.isEmpty, list.first]).toEqual([true, undefined]);
    list.add('b');
    expect(valuesOf(list)).toEqual(['b']);
  });

  it('skips values that are removed or added during iteration', () => {
    const list = new LinkedList<string>();
    const visited: string[] = [];
    list.add('a');
    const b = list.add('b');
    list.add('c');
    list.forEach((value) => {
      visited.push(value);
      list.remove(b);
      list.add(`after ${value}`);
    });
    expect(visited).toEqual(['a', 'c']);
  });

  it('does not retain removed values until the next full garbage collection', () => {
    setFlagsFromString('--expose-gc');
    const collectGarbage = runInNewContext('gc') as () => void;
    const list = new LinkedList<number[]>();
    const present: Link<number[]>[] = [];
    const replaceOne = (): void => {
      present.push(list.add(new Array<number>(100).fill(1)));
      const oldest = present.length > 50 ? present.shift() : undefined;
      if (oldest) list.remove(oldest);
    };
    for (let i = 0; i < 50; i++) replaceOne();
    for (let i = 0; i < 2; i++) collectGarbage(); // promotes the contents to old space
    const before = oldBytes();
    for (let i = 0; i < 50_000; i++) replaceOne(); // 40 MB, of which a Set would retain 10 MB
    expect(oldBytes() - before).toBeLessThan(2_000_000);
  });
});

function oldBytes(): number {
  return getHeapSpaceStatistics().find(({ space_name }) => space_name === 'old_space')?.space_used_size ?? 0;
}
