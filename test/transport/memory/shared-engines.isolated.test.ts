import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import * as first from '../../../src/index.js';
import { outcome } from '../../lock/observe.js';

/**
 * Loads a second copy of the package, as another dependency would, with separate classes and module state.
 */
async function secondCopy(): Promise<typeof first> {
  vi.resetModules();
  const copy = await import('../../../src/index.js');
  expect(copy.Conclave).not.toBe(first.Conclave);
  return copy;
}

const registry = Symbol.for('conclave.memory');
const common = globalThis as { [registry]?: unknown };

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] }));
afterEach(() => {
  vi.useRealTimers();
  common[registry] = undefined;
});

it('two copies of the package share a named engine, including its locks, watches, errors and lifetime', async () => {
  const second = await secondCopy();
  const one = await first.connect('memory:shared');
  const other = await second.connect('memory:shared');
  const hold = await one.mutex('m').acquire();
  expect(await other.mutex('m').tryAcquire()).toBeUndefined();
  const waiting = other.mutex('m').acquire();
  await hold.release();
  const next = await waiting;
  expect(next.fencingToken).toBeGreaterThan(hold.fencingToken);
  const rejected = await outcome(other.store.get('key', { revision: 1_000n }));
  expect(rejected).toBeInstanceOf(second.FutureRevisionError);

  await one.close(); // the client that created the engine
  await next.commit([second.put('key', 'value')]);
  await next.release();
  await other.close();

  await using fresh = await first.connect('memory:shared');
  expect((await fresh.store.get('key')).kvs).toEqual([]);
});

it('a copy with an incompatible registry version gets UNSUPPORTED, but can still use a private engine', async () => {
  common[registry] = { version: 2 };
  expect(await outcome(first.connect('memory:shared'))).toMatchObject({
    code: 'UNSUPPORTED',
  });
  await using own = await first.connect('memory:');
  expect(await own.mutex('m').tryAcquire()).toBeDefined();
});
