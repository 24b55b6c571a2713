import { describe, expect, it } from 'vitest';
import {
  atomically,
  type Conclave,
  FutureRevisionError,
  prefix,
  type Store,
  type Transaction,
} from '../../../src/index.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { networkFaults } from '../../lock/wait-queues.js';
import { outcome } from '../../lock/observe.js';

/** A commit writes in its `then` branch, whereas a fence writes only in its `else` branch. */
const isCommit = ({ then }: RequestTo<'txn'>): boolean =>
  then.some((op) => op.kind === 'put' && isData(op.key));
const isData = (key: Uint8Array): boolean => Buffer.from(key).toString().startsWith('n/');

async function harness(world: World): Promise<Conclave> {
  world.allowKeys('n/');
  return world.client();
}

/**
 * Increments the counter. It also reads a second key, so that a test can cause a conflict without changing
 * the counter.
 */
async function increment(txn: Transaction): Promise<void> {
  const [count = '0'] = await Promise.all([txn.getText('n/count'), txn.get('n/other')]);
  txn.put('n/count', String(Number(count) + 1));
}

async function count(world: World): Promise<number> {
  const [kv] = (await world.store.get('n/count')).kvs;
  return Number(kv ? Buffer.from(kv.value).toString() : 0);
}

describe('atomically on a store', () => {
  it('batches concurrent reads into one round trip and writes in a second one', async () => {
    await using world = await World.open();
    const client = await harness(world);
    await atomically(client.store, increment);
    expect(world.calls(client)).toHaveLength(2);
  });

  it('sends no commit for a read-only transaction', async () => {
    await using world = await World.open();
    const client = await harness(world);
    await atomically(client.store, (txn) => txn.get('n/count'));
    expect(world.calls(client)).toHaveLength(1);
  });

  it.each(networkFaults)(
    'a commit %s is never applied twice, and the reported outcome is accurate',
    async (_, inject) => {
      await using world = await World.open();
      const client = await harness(world);
      await world.store.put('n/count', '5');
      const fault = inject(world, client, { method: 'txn', where: isCommit });

      const result = await world.run(outcome(atomically(client.store, increment)));

      expect(fault.hasFired).toBe(true);
      const settled = await count(world);
      if (result === undefined) expect(settled).toBe(6);
      else expect(result).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
      await world.advance(60_000);
      expect(await count(world)).toBe(settled);
    },
  );

  it('resends a lost commit, which is then applied', async () => {
    await using world = await World.open();
    const client = await harness(world);
    await world.store.put('n/count', '5');
    world.dropRequest(client, { method: 'txn', where: isCommit });
    await world.run(atomically(client.store, increment));
    expect(await count(world)).toBe(6);
  });

  it.each([64, 126])('resends a lost commit of %d keys, which is then applied', async (keys) => {
    await using world = await World.open();
    const client = await harness(world);
    const names = Array.from({ length: keys }, (_, i) => `n/${i}`);
    for (const name of names) await world.store.put(name, '5');
    world.dropRequest(client, { method: 'txn', where: isCommit });
    const running = atomically(client.store, async (txn) => {
      const values = await Promise.all(names.map((name) => txn.getText(name)));
      values.forEach((value, i) => txn.put(`n/${i}`, String(Number(value) + 1)));
    });
    await world.run(running);
    const { kvs } = await world.store.get(prefix('n/'));
    expect(new Set(kvs.map(({ value }) => Buffer.from(value).toString()))).toEqual(new Set(['6']));
  });

  it("retries if another client's write proves that a lost commit was not applied", async () => {
    await using world = await World.open();
    const client = await harness(world);
    await world.store.put('n/count', '5');
    world.dropRequest(client, { method: 'txn', where: isCommit, isSilent: true });
    const running = atomically(client.store, increment);
    await world.settle();
    await world.store.put('n/count', '40');
    await world.run(running);
    expect(await count(world)).toBe(41);
  });

  // guarantees.md: sessionless-at-most-once
  it('fences off an in-flight commit before retrying, when another client changed a key that it only read', async () => {
    await using world = await World.open();
    const client = await harness(world);
    await world.store.put('n/count', '5');
    const fault = world.delayRequest(client, { method: 'txn', where: isCommit, ms: 20_000, isSilent: true });
    const running = atomically(client.store, async (txn) => {
      if ((await txn.get('n/other')) !== undefined) return 'refused';
      await increment(txn);
      return 'done';
    });
    await world.settle();
    await world.store.put('n/other', 'there');
    expect([await world.run(running), fault.hasFired]).toEqual(['refused', true]);
    // Restore the state from when the commit was sent. All its comparisons would succeed again, except for
    // the fence.
    await world.store.remove('n/other');
    await world.advance(60_000);
    expect(await count(world)).toBe(5);
  });

  it('reports OUTCOME_UNKNOWN and does not resend a commit that only creates keys', async () => {
    await using world = await World.open();
    const client = await harness(world);
    world.dropReply(client, { method: 'txn', where: isCommit });
    const result = await world.run(outcome(atomically(client.store, increment)));
    expect(result).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect(world.calls(client)).toHaveLength(2);
    expect(await count(world)).toBe(1);
  });

  it('retries if a lagging member has not reached the revision of its first read', async () => {
    await using world = await World.open();
    const client = await harness(world);
    const { store } = client;
    let requests = 0;
    const txn = async (parts: Parameters<typeof store.txn>[0]): Promise<unknown> => {
      if (++requests === 2) throw new FutureRevisionError('not there yet');
      return store.txn(parts);
    };
    const lagging = { runtime: store.runtime, timeoutMs: store.timeoutMs, txn } as unknown as Store;
    let runs = 0;
    const reading = atomically(lagging, async (each) => {
      runs++;
      await each.get('n/a');
      await each.get('n/b');
    });
    await world.run(reading);
    expect([runs, requests]).toEqual([2, 4]);
  });

  it('rejects with the abort reason while its body is waiting, and writes nothing', async () => {
    await using world = await World.open();
    const client = await harness(world);
    const reason = new Error('enough');
    const abort = new AbortController();
    let seen: unknown;
    const running = atomically(
      client.store,
      async (txn) => {
        txn.signal.addEventListener('abort', () => (seen = String(txn.signal.reason)));
        txn.put('n/count', '1');
        await new Promise(() => {});
      },
      { signal: abort.signal },
    );
    const result = outcome(running);
    await world.settle();
    abort.abort(reason);
    expect([await result, seen, await count(world)]).toEqual([reason, 'Error: enough', 0]);
  });

  it('leaves no unhandled rejection when the first of several concurrent reads fails', async () => {
    await using world = await World.open();
    const client = await harness(world);
    const unhandled: unknown[] = [];
    const onUnhandled = (error: unknown): void => void unhandled.push(error);
    process.on('unhandledRejection', onUnhandled);
    world.partition(client);
    const reading = atomically(
      client.store,
      async (txn) => {
        const reads = [txn.get('n/a'), txn.getText('n/b'), txn.getAll('n/c')];
        for (const read of reads) await read;
      },
      { timeoutMs: 100 },
    );
    expect(await world.run(outcome(reading))).toMatchObject({ code: 'WAIT_TIMEOUT' });
    await world.advance(10_000);
    await new Promise(setImmediate);
    process.off('unhandledRejection', onUnhandled);
    expect(unhandled).toEqual([]);
  });

  it('times out and names the conflicting keys', async () => {
    await using world = await World.open();
    const client = await harness(world);
    const losing = atomically(
      client.store,
      async (txn) => {
        await increment(txn);
        await world.store.put('n/count', '0');
      },
      { timeoutMs: 3_000 },
    );
    const result = await world.run(outcome(losing));
    expect(result).toMatchObject({ code: 'WAIT_TIMEOUT', waitedMs: 3_000 });
    expect(String(result)).toContain('"n/count"');
  });

  it('makes exactly one attempt with a timeout of 0', async () => {
    await using world = await World.open();
    const client = await harness(world);
    let runs = 0;
    const losing = atomically(
      client.store,
      async (txn) => {
        runs++;
        await increment(txn);
        await world.store.put('n/count', '0');
      },
      { timeoutMs: 0 },
    );
    expect([await outcome(losing), runs]).toMatchObject([{ code: 'WAIT_TIMEOUT' }, 1]);
  });

  it.each([
    [{ attempts: 3 }, TypeError],
    [{ maxAttempts: 0 }, RangeError],
    [{ timeoutMs: -1 }, RangeError],
  ])('rejects the options %j before sending a request', async (options, type) => {
    await using world = await World.open();
    const client = await harness(world);
    await expect(atomically(client.store, increment, options as object)).rejects.toThrow(type);
    expect(world.calls(client)).toEqual([]);
  });
});

describe('conclave.atomically', () => {
  it.each(networkFaults)('a commit %s is applied exactly once', async (_, inject) => {
    await using world = await World.open();
    const client = await harness(world);
    const fault = inject(world, client, { method: 'txn', where: isCommit });

    await world.run(client.atomically(increment));

    expect(fault.hasFired).toBe(true);
    expect(await count(world)).toBe(1);
    await world.advance(60_000);
    expect(await count(world)).toBe(1);
  });

  // guarantees.md: transaction-once
  it('does not apply a duplicate commit after another client deleted everything that it wrote', async () => {
    await using world = await World.open();
    const client = await harness(world);
    world.repeatRequest(client, { method: 'txn', where: isCommit, ms: 20_000 });
    const running = client.atomically(increment);
    await world.settle();
    await world.store.remove('n/count');
    await world.run(running);
    await world.advance(60_000);
    expect(await count(world)).toBe(0);
  });

  // guarantees.md: transaction-once
  it('does not apply a duplicate of a conflicted commit after the conflicting key is gone again', async () => {
    await using world = await World.open();
    const client = await harness(world);
    world.repeatRequest(client, { method: 'txn', where: isCommit, ms: 20_000 });
    const running = client.atomically(async (txn) => {
      if ((await txn.get('n/other')) !== undefined) return 'refused';
      await increment(txn);
      await world.store.put('n/other', 'there');
      return 'done';
    });
    expect(await world.run(running, { limitMs: 19_000 })).toBe('refused');
    await world.store.remove('n/other');
    await world.advance(60_000);
    expect(await count(world)).toBe(0);
  });

  it('retries on a conflict, and names the conflicting keys when it gives up', async () => {
    await using world = await World.open();
    const client = await harness(world);
    const result = client.atomically(
      async (txn) => {
        await increment(txn);
        await world.store.put('n/other', 'x');
      },
      { maxAttempts: 3 },
    );
    expect(await world.run(outcome(result))).toMatchObject({
      code: 'CONFLICT',
      message: expect.stringMatching(/\b3\b.*"n\/other"/) as unknown,
    });
  });
});
