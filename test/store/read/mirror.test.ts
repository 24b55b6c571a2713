import { describe, expect, it } from 'vitest';
import { toText } from '../../../src/base/bytes.js';
import { AuthError, type KeyValue } from '../../../src/index.js';
import { sleep } from '../../../src/base/runtime.js';
import { mirror, type MirrorOptions, type RangeState } from '../../../src/store/read/mirror.js';
import { put } from '../../../src/store/model/operations.js';
import type { Store } from '../../../src/store/store.js';
import { World } from '../../../src/testing/index.js';

/** Builds the state of a range at `revision`, with one key for each revision in `puts`. */
function stateAt(revision: bigint, ...puts: readonly bigint[]): RangeState {
  return { revision, kvs: puts.map(pair) };
}

function pair(revision: bigint): KeyValue {
  return {
    key: Buffer.from(`key ${revision}`),
    value: new Uint8Array(),
    createRevision: revision,
    modRevision: revision,
    version: 1n,
    lease: 0n,
  };
}

const putAt = (revision: bigint): object => ({
  kind: 'events',
  revision,
  events: [{ type: 'put', kv: pair(revision) }],
});

const context = { highWater: { interruptions: 0, isRolledBack: () => false } };

type FakeWatch = (startRevision: bigint, signal: AbortSignal) => AsyncGenerator<object>;

async function* silence(_: bigint, signal: AbortSignal): AsyncGenerator<object> {
  await new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason as Error)));
  yield {};
}

/**
 * Runs a mirror against scripted reads and watches until it fails. Returns the states that it yielded and the
 * start revisions of its watches.
 */
async function runMirror(
  world: World,
  reads: readonly RangeState[],
  watches: readonly FakeWatch[],
  options: Partial<MirrorOptions> = {},
): Promise<{ readonly states: readonly string[]; readonly starts: readonly bigint[] }> {
  const { runtime } = world.peer();
  const starts: bigint[] = [];
  let responded = 0;
  const store = {
    runtime,
    context,
    get: () => {
      const { revision, kvs } = reads[Math.min(responded++, reads.length - 1)] ?? stateAt(1n);
      return Promise.resolve({ header: { revision }, kvs });
    },
    watch: (_: unknown, { startRevision, signal }: { startRevision: bigint; signal: AbortSignal }) => {
      const watch = watches[starts.length];
      starts.push(startRevision);
      if (!watch) throw new Error('enough');
      return watch(startRevision, signal);
    },
  };
  const states: string[] = [];
  const reading = (async () => {
    const { signal } = new AbortController();
    for await (const { revision, kvs } of mirror(store as unknown as Store, 'key', { signal, ...options }))
      states.push(`${revision}: ${kvs.map(({ modRevision }) => modRevision).join(' ')}`);
  })();
  await expect(world.run(reading)).rejects.toThrow('enough');
  return { states, starts };
}

describe('a mirror of a range', () => {
  // guarantees.md: election-compaction
  it('restarts a lagging watch from its current revision and skips no state', async () => {
    await using world = await World.open();
    async function* again(): AsyncGenerator<object> {
      await Promise.resolve();
      yield { kind: 'events', revision: 7n, events: [{ type: 'delete', kv: pair(5n) }] };
      yield putAt(8n);
    }

    const { states, starts } = await runMirror(world, [stateAt(5n, 5n), stateAt(8n, 8n)], [silence, again]);

    expect(starts.slice(0, 2)).toEqual([6n, 6n]);
    expect(states).toEqual(['5: 5', '7: ', '8: 8']);
    expect(world.now()).toBe(30_000); // within two resync intervals
  });

  it('reloads the range if restarting the watch does not help', async () => {
    await using world = await World.open();
    const reads = [stateAt(5n, 5n), stateAt(9n)];

    const { states, starts } = await runMirror(world, reads, [silence, silence]);

    expect(starts).toEqual([6n, 6n, 10n]);
    expect(states).toEqual(['5: 5', '9: ']);
  });

  // guarantees.md: election-compaction
  it('reloads the range if the watch events are inconsistent with a read', async () => {
    await using world = await World.open();
    async function* first(_: bigint, signal: AbortSignal): AsyncGenerator<object> {
      yield putAt(10n); // omits the earlier deletion of the other key
      yield* silence(0n, signal);
    }
    const reads = [stateAt(5n, 5n), stateAt(9n), stateAt(9n), stateAt(12n, 10n)];

    const { states } = await runMirror(world, reads, [first]);

    expect(states).toEqual(['5: 5', '10: 5 10', '12: 10']);
    expect(world.now()).toBe(30_000);
  });

  it('moves its watch forward to a read that found no change, after many unrelated writes', async () => {
    await using world = await World.open();
    const reads = [stateAt(5n, 5n), stateAt(10_004n, 5n), stateAt(10_005n, 5n)];

    const { states, starts } = await runMirror(world, reads, [silence]);

    expect({ states, starts }).toEqual({ states: ['5: 5'], starts: [6n, 10_006n] });
  });

  it.each(['first', 'second'])(
    'reports a key that was created and deleted around the %s resync, even after many unrelated writes',
    async (which) => {
      await using world = await World.open();
      const client = await world.client();
      const states = mirror(client.store, 'key', { signal: new AbortController().signal });
      await world.run(states.next());
      const next = states.next();
      for (let i = 0; i <= 10_000; i++) world.engine.execute('put', put('other', ''));
      await world.advance(which === 'first' ? 14_900 : 29_900);
      world.lagWatches(client, 500);
      await world.run(world.store.put('key', 'there'));
      await world.run(world.store.remove('key'));
      const { value } = await world.run(next);
      await states.return();
      expect(value?.kvs.map((kv) => toText(kv.value))).toEqual(['there']);
    },
  );

  it('with latestOnly reports a change that the watch missed at the first resync', async () => {
    await using world = await World.open();

    const { states } = await runMirror(world, [stateAt(5n, 5n), stateAt(9n)], [silence], {
      latestOnly: true,
    });

    expect(states).toEqual(['5: 5', '9: ']);
    expect(world.now()).toBe(15_000);
  });

  it('reports only the changes after the known state', async () => {
    await using world = await World.open();
    async function* next(): AsyncGenerator<object> {
      await Promise.resolve();
      yield putAt(7n);
      throw new Error('enough');
    }

    const { states, starts } = await runMirror(world, [], [next], { known: stateAt(5n, 5n) });

    expect(starts).toEqual([6n]);
    expect(states).toEqual(['7: 5 7']);
  });

  it.each<readonly [string, put: bigint | undefined, shown: RangeState, isConfirmed: boolean]>([
    ['that nothing has changed', undefined, stateAt(9n, 5n), true],
    ['the reported change', 7n, stateAt(9n, 5n, 7n), true],
    ['the state before the reported change', 10n, stateAt(9n, 5n), true],
    ['another key', undefined, stateAt(9n, 5n, 8n), false],
    ['that a key is gone', undefined, stateAt(9n), false],
    ['that a key was gone before the reported change', 10n, stateAt(9n), false],
  ])(
    'calls onConfirmed only for a consistent read, given a read that shows %s',
    async (_, put, shown, isConfirmed) => {
      await using world = await World.open();
      const confirmed: number[] = [];
      async function* watch(): AsyncGenerator<object> {
        if (put !== undefined) yield putAt(put);
        await sleep(world.peer().runtime, 16_000);
        throw new Error('enough');
      }

      await runMirror(world, [stateAt(5n, 5n), shown], [watch], { onConfirmed: (at) => confirmed.push(at) });

      expect(confirmed).toEqual(isConfirmed ? [15_000] : []);
    },
  );

  it('fails with AuthError when permission for the read or the watch is revoked', async () => {
    await using world = await World.open();
    const { runtime } = world.peer();
    const rejected = new AuthError('permission denied');
    async function* watch(): AsyncGenerator<never> {
      await Promise.reject(rejected);
    }
    const get = (): Promise<unknown> => Promise.resolve({ header: { revision: 5n }, kvs: [] });
    const read = async (store: object): Promise<void> => {
      const { signal } = new AbortController();
      for await (const { kvs } of mirror({ runtime, context, ...store } as unknown as Store, 'key', {
        signal,
      }))
        expect(kvs).toEqual([]);
    };

    await expect(read({ get: () => Promise.reject(rejected), watch })).rejects.toBe(rejected);
    await expect(read({ get, watch })).rejects.toBe(rejected);
  });
});
