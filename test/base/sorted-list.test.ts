import { expect, it } from 'vitest';
import { SortedList } from '../../src/base/sorted-list.js';
import { Random } from '../../src/testing/random.js';

it('behaves like a sorted array while it grows over many pages and shrinks again', () => {
  const random = new Random(1);
  const list = new SortedList<number>((a, b) => a - b);
  const items = new Set<number>();
  for (let step = 1; step <= 12_000; step++) {
    const item = step <= 10_000 ? Math.floor(random.between(0, 2_000)) : 12_000 - step;
    if (step > 10_000 || items.has(item)) {
      items.delete(item);
      list.delete(item);
    } else {
      items.add(item);
      list.add(item);
    }
    if (step % 500 > 0) continue;
    const sorted = [...items].sort((a, b) => a - b);
    const rest = sorted.filter((each) => each >= item);

    expect([list.size, [...list.values()].join()]).toEqual([sorted.length, sorted.join()]);
    expect([...list.values((each) => each < item)].join()).toBe(rest.join());
    expect(list.countWhile((each) => each < item)).toBe(sorted.length - rest.length);
  }
});
