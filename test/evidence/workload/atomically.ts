import { once } from 'node:events';
import { toText } from '../../../src/base/bytes.js';
import { atomically, type AtomicOptions, prefix, type Transaction } from '../../../src/index.js';
import type { Random } from '../../../src/testing/random.js';
import { type Access, checkTransactions } from '../history/check-transactions.js';
import { checkUnexpectedErrors } from '../history/invariants/reasons.js';
import { operationsOf } from '../history/record.js';
import { callConcurrently, randomSignal } from './concurrent-calls.js';
import { randomTimeoutMs } from './random-timeout.js';
import type { Workload, WorkloadContext } from './workload.js';

const root = 'app/txn/';
const range = `${root}range/`;
/** No key is a prefix of another, so the checker treats every read as the read of a prefix. */
const keys = [`${range}a`, `${range}b`, `${range}c`, `${root}x`, `${root}y`];
const sum = `${root}sum`;
const failure = new Error('the function failed');

/** Clients run random transactions on a few keys, with and without a session. */
// guarantees.md: serializable
// guarantees.md: transaction-once
// guarantees.md: sessionless-at-most-once
export const transactions: Workload = {
  name: 'atomically',
  latencyMs: 20,
  hasOutages: true,
  weight: 4,
  sometimes: [
    ...['atomically', 'atomically(store)'].flatMap((call) =>
      ['ok', 'CONFLICT', 'WAIT_TIMEOUT', 'AbortError', 'OUTCOME_UNKNOWN'].map((end) => `${call}: ${end}`),
    ),
    'function failed',
    'fenced',
  ],

  runRound: (context) => callConcurrently(context, 4, () => transact(context)),

  check: ({ entries, changes, clocks }) => [
    ...checkTransactions(entries, changes, { prefix: root, maxClockRate: clocks?.maxRate ?? 1 }),
    ...checkUnexpectedErrors(operationsOf(entries)),
  ],
};

async function transact(context: WorkloadContext): Promise<void> {
  const { random, conclave } = context;
  const id = `${context.name}/${random.uint32()}`;
  const isSessionless = random.next() < 0.5;
  const maxAttempts = random.next() < 0.3 ? 1 + Math.floor(random.between(0, 3)) : undefined;
  const timeoutMs = random.next() < 0.5 ? undefined : random.next() < 0.2 ? 0 : randomTimeoutMs(random);
  const options: AtomicOptions = { maxAttempts, timeoutMs, signal: randomSignal(context) };
  const lease = random.next() < 0.2 ? (await conclave.store.lease.grant({ ttlSeconds: 2 })).id : 0n;
  const program = timeoutMs && timeoutMs < 400 && random.next() < 0.3 ? hang : drawProgram(context, lease);
  let attempts = 0;
  const body = async (txn: Transaction): Promise<number> => {
    const attempt = ++attempts;
    const recorder = new Recorder(txn, `${id}/${attempt}`);
    // A failed attempt is recorded as a result, because its reads must also come from one revision.
    const [end] = await context.call(
      'attempt',
      id,
      { attempt, isAborted: options.signal?.aborted },
      () => Promise.allSettled([program(recorder)]),
      ([{ status }]) => ({ accesses: recorder.accesses, hasReturned: status === 'fulfilled' }),
    );
    if (end.status === 'rejected') throw end.reason;
    return attempt;
  };
  try {
    await context.call(
      isSessionless ? 'atomically(store)' : 'atomically',
      id,
      { isSessionless, maxAttempts, timeoutMs },
      () => (isSessionless ? atomically(conclave.store, body, options) : conclave.atomically(body, options)),
      (attempt) => ({ attempt }),
    );
  } catch (error) {
    if (String(error).includes('No delayed request can still be applied')) context.note('fenced', id);
    if (error !== failure) throw error;
    context.note('function failed', id);
  }
}

type Program = (txn: Recorder) => Promise<unknown>;

/** Only the timeout ends this function, and a client that missed it would complete no round. */
async function hang(txn: Recorder): Promise<void> {
  txn.put(sum, { value: '0' });
  await once(txn.signal, 'abort');
  txn.signal.throwIfAborted();
}

function drawProgram(context: WorkloadContext, lease: bigint): Program {
  const { random } = context;
  const roll = random.next();
  const key = pick(random, keys);
  // Different clients send identical writes, which only a receipt tells apart.
  if (roll < 0.15)
    return async (txn) => txn.put(sum, { value: String(Number((await txn.get(sum)) ?? 0) + 1) });
  if (roll < 0.35) return async (txn) => (await txn.get(key)) !== undefined && txn.remove(key);
  if (roll < 0.45) return async (txn) => txn.put(key, { ignoreLease: (await txn.get(key)) !== undefined });
  const isReadOnly = roll < 0.55;
  const steps = Array.from({ length: Math.floor(random.between(0, 5)) }, () => drawStep(context, isReadOnly));
  return async (txn) => {
    for (const step of steps) await step(txn);
    // The unique value identifies the commit.
    if (!isReadOnly) txn.put(key, { lease });
    if (roll > 0.95) throw failure;
  };
}

function drawStep(context: WorkloadContext, isReadOnly: boolean): (txn: Recorder) => unknown {
  const { random } = context;
  const [key, other] = [pick(random, keys), pick(random, keys)];
  const ms = random.between(0, 100);
  const reads: ((txn: Recorder) => unknown)[] = [
    (txn) => txn.get(key),
    (txn) => txn.getAll(range),
    (txn) => Promise.all([txn.get(key), txn.getBytes(other)]),
    () => context.pause(ms),
  ];
  return pick(random, isReadOnly ? reads : [...reads, (txn) => txn.put(key), (txn) => txn.remove(key)]);
}

function pick<T>(random: Random, items: readonly T[]): T {
  return items[Math.floor(random.between(0, items.length))]!;
}

/** Records the reads and writes of one attempt. */
class Recorder {
  readonly accesses: Access[] = [];
  readonly #txn: Transaction;
  readonly #tag: string;

  /** @param tag the value to write, unless a put has its own */
  constructor(txn: Transaction, tag: string) {
    this.#txn = txn;
    this.#tag = tag;
  }

  get signal(): AbortSignal {
    return this.#txn.signal;
  }

  async get(key: string): Promise<string | undefined> {
    const value = await this.#txn.getText(key);
    this.#read(key, value === undefined ? [] : [[key, value]]);
    return value;
  }

  async getBytes(key: string): Promise<void> {
    const value = await this.#txn.get(key);
    this.#read(key, value === undefined ? [] : [[key, toText(value)]]);
  }

  async getAll(start: string): Promise<void> {
    const pairs = await this.#txn.getAll(prefix(start));
    this.#read(
      start,
      pairs.map(({ key, value }) => [toText(key), toText(value)]),
    );
  }

  put(key: string, { value = this.#tag, lease = 0n, ignoreLease = false } = {}): void {
    this.#txn.put(key, value, { lease, ignoreLease });
    this.accesses.push({ kind: 'put', key, value, lease: ignoreLease ? 'kept' : lease.toString(16) });
  }

  remove(key: string): void {
    this.#txn.remove(key);
    this.accesses.push({ kind: 'remove', key });
  }

  #read(start: string, pairs: readonly (readonly string[])[]): void {
    this.accesses.push({ kind: 'read', prefix: start, pairs });
  }
}
