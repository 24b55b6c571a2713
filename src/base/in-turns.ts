import type { Runtime } from './runtime.js';

/**
 * Maps a collection of any size, and yields to the event loop whenever it has been busy for too long, so that
 * sessions are renewed in time. Other code can therefore run between any two items.
 */
export async function mapInTurns<T, U>(
  runtime: Pick<Runtime, 'untilLoopTurns'>,
  items: Iterable<T>,
  convert: (item: T, index: number) => U,
): Promise<U[]> {
  const results: U[] = [];
  for (const item of items) {
    const turning = results.length > 0 && runtime.untilLoopTurns?.();
    if (turning) await turning;
    results.push(convert(item, results.length));
  }
  return results;
}

/** Like `mapInTurns`, for an asynchronous function. The calls run concurrently, as with `Promise.all`. */
export async function allInTurns<T, U>(
  runtime: Pick<Runtime, 'untilLoopTurns'>,
  items: Iterable<T>,
  convert: (item: T) => Promise<U>,
): Promise<U[]> {
  const results: Promise<U>[] = [];
  for (const item of items) {
    // Always awaits, so that the later steps of earlier calls run now, and count toward this turn.
    if (results.length > 0) await runtime.untilLoopTurns?.();
    const result = convert(item);
    result.catch(() => {}); // it may reject before `Promise.all` handles it
    results.push(result);
  }
  return Promise.all(results);
}
