import { describe, expect, it } from 'vitest';
import { atomically, type Conclave, isConclaveError, prefix, type Transaction } from '../../../src/index.js';
import { Random } from '../../../src/testing/random.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { networkFaults } from '../../lock/wait-queues.js';

type Atomically = (client: Conclave, body: (txn: Transaction) => Promise<void>) => Promise<void>;

const isCommit = ({ then }: RequestTo<'txn'>): boolean =>
  then.some((op) => op.kind === 'put' && Buffer.from(op.key).toString().startsWith('n/'));

/** A move transfers 1 from one key to another, and records that it was applied. */
const move =
  (from: string, to: string, name: string) =>
  async (txn: Transaction): Promise<void> => {
    const [a, b] = await Promise.all([txn.getText(`n/${from}`), txn.getText(`n/${to}`)]);
    txn.put(`n/${from}`, String(Number(a ?? 0) - 1));
    txn.put(`n/${to}`, String(Number(b ?? 0) + 1));
    const count = Number((await txn.getText(`n/moves/${name}`)) ?? 0);
    txn.put(`n/moves/${name}`, String(count + 1));
  };

interface Outcome {
  /** The reported outcome of each move. */
  readonly reported: ReadonlyMap<string, 'done' | 'unknown' | 'not-done'>;
  /** How many times each move had been applied at the end of the run. */
  readonly applied: ReadonlyMap<string, number>;
}

async function runSeed(seed: number, run: Atomically): Promise<Outcome> {
  await using world = await World.open({ seed });
  world.allowKeys('n/');
  const random = new Random(seed);
  const reported = new Map<string, 'done' | 'unknown' | 'not-done'>();
  const pick = <T>(list: readonly T[]): T => list[Math.floor(random.between(0, list.length))]!;
  const clients = [await world.client(), await world.client(), await world.client()];
  const all = clients.map(async (client, index) => {
    for (let i = 0; i < 5; i++) {
      if (random.next() < 0.5) pick(networkFaults)[1](world, client, { method: 'txn', where: isCommit });
      const name = `${index}-${i}`;
      const keys = ['a', 'b', 'c'];
      const from = pick(keys);
      const to = pick(keys.filter((key) => key !== from));
      try {
        await run(client, move(from, to, name));
        reported.set(name, 'done');
      } catch (error) {
        if (!isConclaveError(error)) throw error;
        reported.set(name, error.code === 'OUTCOME_UNKNOWN' ? 'unknown' : 'not-done');
      }
      // Simulates a client that restores the compared state as far as possible.
      if (random.next() < 0.3) await world.store.remove(`n/${pick(keys)}`);
    }
  });
  await world.run(Promise.all(all), { limitMs: 600_000 });
  await world.advance(60_000); // let delayed duplicate requests arrive
  const { kvs } = await world.store.get(prefix('n/moves/'));
  const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString();
  const applied = new Map(
    kvs.map(({ key, value }) => [text(key).slice('n/moves/'.length), Number(text(value))]),
  );
  return { reported, applied };
}

const seeds = Array.from({ length: 12 }, (_, i) => i + 1);

describe('transactions', () => {
  // guarantees.md: transaction-once
  it('are applied exactly once by conclave.atomically, despite faults in requests and responses', async () => {
    let done = 0;
    for (const seed of seeds) {
      const { reported, applied } = await runSeed(seed, (client, body) => client.atomically(body));
      for (const [name, result] of reported) {
        expect([seed, name, result, applied.get(name) ?? 0]).toEqual([
          seed,
          name,
          result,
          result === 'done' ? 1 : 0,
        ]);
        if (result === 'done') done++;
      }
    }
    expect(done).toBeGreaterThan(0.9 * 15 * seeds.length);
  });

  // guarantees.md: sessionless-at-most-once
  it('on a store are never applied twice, and their reported outcomes are accurate', async () => {
    const seen = { done: 0, unknown: 0, 'not-done': 0 };
    for (const seed of seeds) {
      const { reported, applied } = await runSeed(seed, (client, body) => atomically(client.store, body));
      for (const [name, result] of reported) {
        const times = applied.get(name) ?? 0;
        const isTrue = result === 'done' ? times === 1 : result === 'unknown' ? times <= 1 : times === 0;
        expect([seed, name, result, times, isTrue]).toEqual([seed, name, result, times, true]);
        seen[result]++;
      }
    }
    expect(seen.unknown).toBeGreaterThan(0);
    expect(seen.done).toBeGreaterThan(seen.unknown);
  });
});
