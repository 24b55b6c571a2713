import { getEventListeners } from 'node:events';
import { describe, expect, it } from 'vitest';
import { Pipe } from '../../src/base/pipe.js';

interface Item {
  readonly n: number;
}

describe('a pipe', () => {
  it('yields pushed items in order and waits for more', async () => {
    const pipe = new Pipe<Item>(undefined);
    const reader = pipe[Symbol.asyncIterator]();
    pipe.push({ n: 1 });
    pipe.push({ n: 2 });
    expect(pipe.backlog).toBe(2);
    expect((await reader.next()).value).toEqual({ n: 1 });
    expect(pipe.backlog).toBe(1);
    expect((await reader.next()).value).toEqual({ n: 2 });
    const third = reader.next();
    pipe.push({ n: 3 });
    expect((await third).value).toEqual({ n: 3 });
  });

  it('throws its first error after the earlier items, and drops later items', async () => {
    const pipe = new Pipe<Item>(undefined);
    const seen: Item[] = [];
    pipe.push({ n: 1 });
    pipe.fail('first');
    pipe.fail('second');
    pipe.push({ n: 2 });
    const reading = (async () => {
      for await (const item of pipe) seen.push(item);
    })();
    await expect(reading).rejects.toBe('first');
    expect(seen).toEqual([{ n: 1 }]);
  });

  it('drops the oldest item when it exceeds its limit', async () => {
    const pipe = new Pipe<Item>(undefined, 2);
    for (const n of [1, 2, 3]) pipe.push({ n });
    const reader = pipe[Symbol.asyncIterator]();
    expect((await reader.next()).value).toEqual({ n: 2 });
    expect((await reader.next()).value).toEqual({ n: 3 });
    expect(pipe.backlog).toBe(0);
  });

  it('throws even if the error is undefined', async () => {
    const pipe = new Pipe<Item>(undefined);
    const next = pipe[Symbol.asyncIterator]().next();
    pipe.fail(undefined);
    await expect(next).rejects.toBeUndefined();
  });

  it('throws on abort without yielding the unread items', async () => {
    const abort = new AbortController();
    const pipe = new Pipe<Item>(abort.signal);
    const reader = pipe[Symbol.asyncIterator]();
    for (const n of [1, 2, 3]) pipe.push({ n });
    expect((await reader.next()).value).toEqual({ n: 1 });
    abort.abort('enough');
    await expect(reader.next()).rejects.toBe('enough');
    expect(await reader.next()).toEqual({ done: true, value: undefined });
    expect(getEventListeners(abort.signal, 'abort')).toEqual([]);
  });

  it('wakes a waiting reader on abort, and throws immediately if already aborted', async () => {
    const abort = new AbortController();
    const next = new Pipe<Item>(abort.signal)[Symbol.asyncIterator]().next();
    abort.abort('enough');
    await expect(next).rejects.toBe('enough');
    await expect(new Pipe<Item>(abort.signal)[Symbol.asyncIterator]().next()).rejects.toBe('enough');
  });

  it('removes its abort listener on break', async () => {
    const { signal } = new AbortController();
    const pipe = new Pipe<Item>(signal);
    pipe.push({ n: 1 });
    for await (const item of pipe) {
      expect(getEventListeners(signal, 'abort')).toHaveLength(1);
      if (item.n === 1) break;
    }
    expect(getEventListeners(signal, 'abort')).toEqual([]);
  });

  it('drains a large backlog in linear time', async () => {
    const pipe = new Pipe<Item>(undefined);
    const total = 20_000;
    for (let i = 0; i < total; i++) pipe.push({ n: i });
    pipe.fail('end');
    let count = 0;
    const reading = (async () => {
      for await (const { n } of pipe) if (n === count) count++;
    })();
    await expect(reading).rejects.toBe('end');
    expect(count).toBe(total);
  });
});
