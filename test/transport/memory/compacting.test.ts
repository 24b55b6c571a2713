import { describe, expect, it, vi } from 'vitest';
import { CompactedError, connect } from '../../../src/index.js';
import { Engine } from '../../../src/transport/memory/engine.js';
import type { JournalEntry } from '../../../src/transport/memory/journal.js';
import { MemoryTransport } from '../../../src/transport/memory/transport.js';
import { get, prefix, put, remove, txn } from '../../../src/store/model/operations.js';
import { Store } from '../../../src/store/store.js';
import { ManualRuntime } from '../../support/fixtures/manual-runtime.js';
import { useVirtualClock } from '../../support/virtual-clock.js';
import { rejectionOf, settled, TestWatch } from './support.js';

const kept = 1_000;
/** The engine compacts 100 revisions at a time. */
const max = kept + 100;

const open = (): { engine: Engine; store: Store } => {
  const runtime = new ManualRuntime();
  const engine = new Engine({ runtime, keptRevisions: kept });
  return { engine, store: new Store(new MemoryTransport(engine), { runtime }) };
};

/** Generates key names in no particular order, like real tickets. */
const ticket = (use: number): string => `lock/${((use * 7_919) % 1_000_003).toString(36)}`;

/**
 * Simulates one use of a lock in two revisions: creates a ticket while reading the wait queue, then deletes
 * the ticket.
 */
function use(engine: Engine, ticketKey: string): void {
  engine.execute('txn', txn({ then: [put(ticketKey, 'x'), get(prefix('lock/'))] }));
  engine.execute('remove', remove(ticketKey));
}

const revisionOf = (engine: Engine): bigint => engine.execute('status', {}).header.revision;

/** Counts the keys in the engine, including deleted keys that have not been compacted yet. */
function keysIn(engine: Engine): number {
  const before = engine.keysWalked;
  engine.execute('get', get(prefix('')));
  return engine.keysWalked - before;
}

describe('an engine with keptRevisions', () => {
  it('stays bounded in keys and revisions after 5,000 uses of a lock', () => {
    const { engine } = open();
    engine.execute('put', put('config', 'stays'));
    for (let i = 0; i < 5_000; i++) use(engine, ticket(i));

    expect(keysIn(engine)).toBeLessThanOrEqual(max / 2 + 1);
    const oldest = revisionOf(engine) - BigInt(max);
    expect(rejectionOf(() => engine.execute('get', get('config', { revision: oldest })))).toMatch(
      /compacted$/,
    );
    expect(engine.execute('get', get('config')).kvs).toHaveLength(1);
  });

  it('scans no old tickets for a use of a lock', () => {
    const { engine: original } = open();
    for (let i = 0; i < 100; i++) use(original, ticket(i));
    // An engine keeps the changes that it is restored from, so these report each access.
    const access = vi.fn(Reflect.get);
    const past = original.image().map((entry) =>
      entry.kind === 'revision'
        ? {
            ...entry,
            changes: entry.changes.map((change) => new Proxy<typeof change>(change, { get: access })),
          }
        : entry,
    );
    const engine = new Engine({ runtime: new ManualRuntime(), keptRevisions: kept, past });
    access.mockClear();

    use(engine, ticket(100));

    expect(access.mock.calls.length).toBe(0);
    engine.execute('get', get(prefix('lock/'), { revision: 2n }));
    expect(access).toHaveBeenCalled();
  });

  it('can be read at any retained revision', () => {
    const { engine } = open();
    for (let i = 0; i < 5_000; i++) engine.execute('put', put('n', String(i)));
    const now = revisionOf(engine);
    for (const revision of [now, now - 1n, now - BigInt(kept)]) {
      const [pair] = engine.execute('get', get(prefix('n'), { revision })).kvs;
      expect(pair?.modRevision).toBe(revision);
    }
  });

  it('discards the keys of a bulk delete incrementally', () => {
    const { engine } = open();
    for (let i = 0; i < 5_000; i++) engine.execute('put', put(`job/${i}`, ''));
    engine.execute('remove', remove(prefix('job/')));
    const left = Array.from({ length: 2 * max }, () => {
      engine.execute('put', put('n', ''));
      return keysIn(engine);
    });
    const steps = left.map((count, i) => (left[i - 1] ?? count) - count);
    expect(left[0]).toBeGreaterThan(5_000);
    expect(left.at(-1)).toBe(1);
    expect(Math.max(...steps)).toBeLessThanOrEqual(300);
  });
});

describe('an engine with maxHistoryBytes', () => {
  const value = new Uint8Array(100_000);
  const openLimited = (): Engine => new Engine({ runtime: new ManualRuntime(), maxHistoryBytes: 1_050_000 });
  const pastRevisions = (engine: Engine): number => Number(revisionOf(engine) - engine.compactedRevision);

  it('retains between half of the limit and the limit', () => {
    const engine = openLimited();
    const retained = Array.from({ length: 100 }, () => {
      engine.execute('put', put('catalog', value));
      return pastRevisions(engine);
    });
    expect(new Set(retained.slice(20))).toEqual(new Set([5, 6, 7, 8, 9, 10]));
    const oldest = engine.execute('get', get('catalog', { revision: engine.compactedRevision }));
    expect(oldest.kvs).toHaveLength(1);
  });

  it('counts live data only once it is deleted', async () => {
    const engine = openLimited();
    for (let i = 0; i < 50; i++) engine.execute('put', put(`photo/${i}`, value));
    expect(engine.compactedRevision).toBe(0n);

    const watch = new TestWatch(engine).create(prefix('photo/'), { prevKv: true });
    engine.execute('remove', remove(prefix('photo/')));
    await settled();

    expect(keysIn(engine)).toBe(0);
    expect(watch.events.flat()).toHaveLength(50);
  });

  it('counts the overhead of small pairs', () => {
    const engine = openLimited();
    const then = Array.from({ length: 100 }, (_, i) => put(`${i}`, ''));
    for (let i = 0; i < 50; i++) engine.execute('txn', txn({ then }));
    expect(pastRevisions(engine)).toBeLessThanOrEqual(10);
  });

  it('compacts a journal that was written without the limit', () => {
    const journal: JournalEntry[] = [];
    const original = new Engine({ runtime: new ManualRuntime(), journal: (entry) => journal.push(entry) });
    for (let i = 0; i < 50; i++) original.execute('put', put('catalog', value));
    const engine = new Engine({ runtime: new ManualRuntime(), maxHistoryBytes: 1_050_000, past: journal });
    expect(pastRevisions(engine)).toBeLessThanOrEqual(10);
  });
});

describe('a watch on an engine with keptRevisions', () => {
  it('gets every event if it starts at a retained revision, and is canceled as compacted if it starts earlier', async () => {
    const { engine } = open();
    for (let i = 0; i < 5_000; i++) use(engine, ticket(i));
    const now = revisionOf(engine);

    const within = new TestWatch(engine).create(prefix(''), { startRevision: now - BigInt(kept) + 1n });
    const before = new TestWatch(engine).create(prefix(''), { startRevision: now - BigInt(max) });
    await settled();

    expect(within.events.flat()).toHaveLength(kept);
    expect(before.events).toEqual([]);
    expect(before.inbox.messages.at(-1)).toMatchObject({ canceled: true });
    expect(before.inbox.messages.at(-1)?.compactRevision).toBeGreaterThan(now - BigInt(max));
  });

  it('misses no events while its reader pauses, or fails with CompactedError if it would', async () => {
    const { engine, store } = open();
    /** Reads one event, pauses while `writes` more are written, then continues reading. */
    const readOn = async (writes: number): Promise<{ seen: number[]; error: unknown }> => {
      const first = revisionOf(engine) + 1n;
      const seen: number[] = [];
      const last = first + BigInt(writes);
      engine.execute('put', put('n', ''));
      try {
        for await (const notice of store.watch('n', { startRevision: first })) {
          if (notice.kind !== 'events') continue;
          seen.push(Number(notice.revision - first));
          if (seen.length === 1) {
            for (let i = 0; i < writes; i++) {
              engine.execute('put', put('n', ''));
              if (i % 100 === 0) await settled();
            }
          }
          if (notice.revision === last) break;
        }
        return { seen, error: undefined };
      } catch (error) {
        return { seen, error };
      }
    };

    const near = await readOn(kept + 500);
    const far = await readOn(5_000);
    await store.close();

    expect(near.error).toBeUndefined();
    expect(near.seen).toEqual(Array.from({ length: kept + 501 }, (_, i) => i));
    expect(far.error).toBeInstanceOf(CompactedError);
    expect(far.seen).toEqual(Array.from({ length: far.seen.length }, (_, i) => i));
  });
});

describe('`memory:`', () => {
  useVirtualClock();

  it('keeps the last 10,000 revisions', async () => {
    await using conclave = await connect('memory:');
    const { store } = conclave;
    const first = await store.put('n', '');
    const read = (revision: bigint): Promise<unknown> => store.get('n', { revision });
    for (let i = 0; i < 10_000; i += 100)
      await Promise.all(Array.from({ length: 100 }, () => store.put('n', '')));
    expect(await read(first.header.revision)).toMatchObject({ count: 1 });
    for (let i = 0; i < 200; i++) await store.put('n', '');
    await expect(read(first.header.revision)).rejects.toBeInstanceOf(CompactedError);
  });

  it('keeps at most 128 MiB of history', async () => {
    await using conclave = await connect('memory:');
    const { store } = conclave;
    const value = new Uint8Array(1024 * 1024);
    const { revision } = (await store.put('catalog', value)).header;
    for (let i = 0; i < 127; i++) await store.put('catalog', value);
    expect(await store.get('catalog', { revision })).toMatchObject({ count: 1 });
    await store.put('catalog', value);
    await expect(store.get('catalog', { revision })).rejects.toBeInstanceOf(CompactedError);
  });
});

it('an engine without keptRevisions keeps all history', () => {
  const engine = new Engine({ runtime: new ManualRuntime() });
  for (let i = 0; i < 20_000; i++) engine.execute('put', put('n', String(i)));
  expect(engine.execute('get', get('n', { revision: 2n })).kvs).toHaveLength(1);
});
