// These restores need exact revisions. operations/live-restore.contract.ts covers each primitive.
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { toText } from '../../../src/base/bytes.js';
import { sleep } from '../../../src/base/runtime.js';
import { type Conclave, ConflictError, get, prefix, put } from '../../../src/index.js';
import { mirror } from '../../../src/store/read/mirror.js';
import { resyncIntervalMs } from '../../../src/store/watch/resync.js';
import { RestorableEngine } from '../../support/restorable-engine.js';
import { ManualRuntime } from '../manual-runtime.js';

let runtime: ManualRuntime;
let etcd: RestorableEngine;
let client: Conclave;

beforeEach(async () => {
  runtime = new ManualRuntime();
  etcd = new RestorableEngine(runtime);
  client = await etcd.connect();
  await soon(client.mutex('opens the session').run(() => {}));
});

afterEach(() => soon(client.close()));

async function pass(ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += 100) await runtime.advance(100);
}

async function soon<T>(promise: Promise<T>, limitMs = 1_000): Promise<T> {
  let isSettled = false;
  const settle = (): void => void (isSettled = true);
  promise.then(settle, settle);
  await pass(limitMs);
  expect(isSettled, `settled within ${limitMs} ms`).toBe(true);
  return promise;
}

// guarantees.md: etcd-restore
describe('after an undetected restore, with another value at the same mod revision', () => {
  /** Restores the snapshot, and repeats the last write to the key under `start` with an edited value. */
  async function rewrite(start: string, edit: (value: string) => string): Promise<void> {
    const { key, value, lease, modRevision } = etcd.engine.execute('get', get(prefix(start))).kvs[0]!;
    await etcd.restore('overtaken', () => {
      etcd.advanceTo(modRevision - 1n);
      etcd.engine.execute('put', put(key, edit(toText(value)), { lease }));
    });
  }

  it('a counter adds to the stored value', async () => {
    await etcd.save();
    await soon(client.counter('c').add(1));
    await rewrite('conclave/counter/', () => '40');

    expect(await soon(client.counter('c').add(1))).toBe(41n);
  });

  it('a configuration value follows', async () => {
    const limit = client.config('limit', { fallback: 0 });
    await soon(limit.ready());
    await etcd.save();
    await soon(limit.set(1));
    await rewrite(limit.key, () => '2');
    await pass(resyncIntervalMs);

    expect(limit.current).toBe(2);
  });

  it('settings follow', async () => {
    const limits = client.settings<number>('limits');
    await soon(limits.ready());
    await etcd.save();
    await soon(limits.set('one', 1));
    await rewrite(limits.prefix, () => '2');
    await pass(resyncIntervalMs);

    expect(limits.current.get('one')).toBe(2);
  });

  it("a group's watcher follows", async () => {
    const member = await soon(client.group('g').join('first'));
    await etcd.save();
    await soon(member.update('second'));
    const changes = client.group('g').watch();
    await soon(changes.next());
    const next = changes.next();
    await pass(100);
    await rewrite('conclave/group/', (value) => value.replace('second', 'third'));

    expect((await soon(next, resyncIntervalMs)).value).toMatchObject({ updated: [{ value: 'third' }] });
  });
});

// guarantees.md: etcd-restore
describe('after an undetected restore', () => {
  it('a configuration value can be set again, although its watch never reported the erased write', async () => {
    const limit = client.config('limit', { fallback: 0 });
    await soon(limit.ready());
    await soon(limit.set(1));
    await etcd.save();
    etcd.dropsEvents = true;
    const erased = limit.set(2);
    await pass(100);
    await etcd.restore('overtaken');
    etcd.dropsEvents = false;
    await soon(erased, resyncIntervalMs);

    await soon(limit.set(3));
    expect(limit.current).toBe(3);
  });

  it('the error of a waiter at an erased latch includes that cause', async () => {
    const latch = client.latch('l', { count: 2 });
    await etcd.save();
    await soon(latch.arrive());
    const waiting = latch.wait().catch((error: unknown) => error);
    await pass(100);
    await etcd.restore('overtaken');

    expect(await soon(waiting, 6 * resyncIntervalMs)).toEqual(
      new ConflictError(
        'latch "l" was reset, or erased by a snapshot restore, while this client was waiting for it',
      ),
    );
  });

  it('the errors for erased tickets include that cause', async () => {
    const other = await etcd.connect();
    await soon(other.mutex('opens the session').run(() => {}));
    await etcd.save();
    const hold = await soon(client.mutex('m').acquire());
    const waiting = other
      .mutex('m')
      .acquire()
      .catch((error: unknown) => error);
    await pass(100);
    const { kvs } = etcd.engine.execute('get', get(prefix('conclave/lock/m/')));
    const ticket = kvs.map(({ key }) => toText(key)).find((key) => key !== hold.key);
    await etcd.restore('overtaken');

    const cause = 'it was deleted, or erased by a snapshot restore';
    expect(await soon(waiting, 2 * resyncIntervalMs)).toEqual(
      new ConflictError(`ticket ${ticket} is gone from the wait queue: ${cause}`),
    );
    expect(hold.signal.reason).toMatchObject({ cause: new Error(`ticket ${hold.key} is gone: ${cause}`) });
    await soon(other.close());
  });
});

// guarantees.md: etcd-restore
describe('while the revision of a restored cluster stays lower', () => {
  it('a waiter that only counts the arrivals passes a latch', async () => {
    const latch = client.latch('l', { count: 100 });
    await soon(Promise.all(Array.from({ length: 99 }, () => latch.arrive())));
    await etcd.save();
    const waiting = latch.wait();
    await pass(100);
    await etcd.restore('behind');
    await pass(5_000);
    await soon(latch.arrive());

    await soon(waiting);
  });

  it('all waiters pass a gate that was closed after the snapshot', async () => {
    await etcd.save();
    await soon(client.gate('g').close());
    const first = client.gate('g').wait();
    await pass(100);
    etcd.advanceTo(etcd.revision + 1n);
    const second = client.gate('g').wait();
    await pass(100);
    await etcd.restore('behind');

    await soon(Promise.all([first, second]), 5_000);
  });

  it('an observer whose consumer was busy during the restore continues', async () => {
    await etcd.save();
    await soon(client.counter('c').add(1));
    const states = client.counter('c').observe();
    await soon(states.next());
    await etcd.restore('behind');
    await pass(5_000);

    expect((await soon(states.next())).value).toMatchObject({ value: 0n });
  });
});

describe('a mirror whose watch overtakes every resync', () => {
  /** Returns whether each resync has read values, and the value of "range/quiet" in the latest state. */
  async function startMirror(): Promise<{ readonly withValues: boolean[]; quiet?: string }> {
    const seen: { readonly withValues: boolean[]; quiet?: string } = { withValues: [] };
    const { store } = client;
    const { signal } = new AbortController();
    const run = async (): Promise<void> => {
      for await (const { kvs } of mirror(store, prefix('range/'), { signal }))
        seen.quiet = toText(kvs.find(({ key }) => toText(key) === 'range/quiet')!.value);
    };
    run().catch(() => {}); // it ends with the client
    await pass(100);
    const read = store.get.bind(store);
    vi.spyOn(store, 'get').mockImplementation(async (target, options) => {
      const response = await read(target, options);
      seen.withValues.push(!options?.keysOnly);
      etcd.engine.execute('put', put('range/busy', ''));
      await sleep(runtime, 100);
      return response;
    });
    return seen;
  }

  it('reads the values only once after a reconnect', async () => {
    etcd.engine.execute('put', put('range/quiet', 'first'));
    const seen = await startMirror();
    await etcd.reconnect();
    await pass(3 * resyncIntervalMs + 1_000);

    expect(seen.withValues).toEqual([true, false, false]);
  });

  it('finds another value at the same mod revision', async () => {
    await etcd.save();
    const { revision } = etcd.engine.execute('put', put('range/quiet', 'erased')).header;
    const seen = await startMirror();
    await etcd.restore('overtaken', () => {
      etcd.advanceTo(revision - 1n);
      etcd.engine.execute('put', put('range/quiet', 'stored'));
    });
    await pass(resyncIntervalMs + 1_000);

    expect(seen.quiet).toBe('stored');
  });
});
