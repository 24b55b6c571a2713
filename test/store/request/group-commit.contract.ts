import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { toText } from '../../../src/base/bytes.js';
import { isConclaveError } from '../../../src/base/errors.js';
import { systemRuntime } from '../../../src/base/runtime.js';
import { Engine } from '../../../src/transport/memory/engine.js';
import {
  compare,
  type Compare,
  fromKey,
  get,
  type KeyRange,
  type Op,
  put,
  range,
  remove,
  txn,
  type TxnOp,
} from '../../../src/store/model/operations.js';
import type { WithHeader, KeyValue, OpResult, TxnResult } from '../../../src/store/model/results.js';
import { Store } from '../../../src/store/store.js';
import { RecordingTransport } from '../../support/rig/recording-transport.js';
import type { Backend } from '../contract.js';

const keys = fc.integer({ min: 0, max: 15 }).map((i) => String.fromCharCode(97 + i));
const targets: fc.Arbitrary<string | KeyRange> = fc.oneof(
  { weight: 6, arbitrary: keys },
  { weight: 1, arbitrary: fc.constantFrom(range('a', 'c'), range('b', 'e'), range('n', 'z')) },
);
const compares: fc.Arbitrary<Compare> = fc.oneof(
  fc
    .tuple(targets, fc.constantFrom('=', '!=', '<', '>'), fc.bigInt(0n, 2n))
    .map((parts) => compare.version(...parts)),
  fc.tuple(targets, fc.constantFrom('=', '>')).map((parts) => compare.createRevision(...parts, 0n)),
);
const noSuchLease = 1n;
const steps: fc.Arbitrary<Op> = fc.oneof(
  { weight: 60, arbitrary: fc.tuple(keys, keys).map(([key, value]) => put(key, value, { prevKv: true })) },
  { weight: 60, arbitrary: targets.map((target) => get(target)) },
  { weight: 30, arbitrary: targets.map((target) => remove(target, { prevKv: true })) },
  { weight: 1, arbitrary: keys.map((key) => put(key, '', { lease: noSuchLease })) },
);
const transactions: fc.Arbitrary<TxnOp> = fc.letrec<{ txn: TxnOp; op: Op }>((tie) => ({
  txn: fc
    .record({
      if: fc.array(compares, { maxLength: 2 }),
      then: fc.array(tie('op'), { maxLength: 3 }),
      else: fc.array(tie('op'), { maxLength: 2 }),
    })
    .map((parts) => txn(parts)),
  op: fc.oneof({ maxDepth: 2 }, { weight: 5, arbitrary: steps }, { weight: 1, arbitrary: tie('txn') }),
})).txn;
/** The rounds run sequentially. The transactions within a round run concurrently. */
const rounds = fc.array(fc.array(transactions, { minLength: 1, maxLength: 12 }), {
  minLength: 1,
  maxLength: 4,
});

/** Tests that batched transactions get the same responses as sequential ones, on every backend. */
export function groupCommitContract(start: () => Promise<Backend>, numRuns: number): void {
  let backend: Backend;
  let transport: RecordingTransport;
  let store: Store;

  beforeAll(async () => {
    backend = await start();
    transport = new RecordingTransport(backend.transport());
    store = new Store(transport, { runtime: systemRuntime });
  });

  afterAll(async () => {
    await store.close();
    await backend[Symbol.asyncDispose]();
  });

  it('responds to arbitrary concurrent transactions as if they had run sequentially', async () => {
    let members = 0;
    transport.onCall = (method, request) => {
      const ops = method === 'txn' ? (request as TxnOp).then : [];
      if (ops.length > 1 && ops.every(({ kind }) => kind === 'txn')) members += ops.length;
    };
    const property = fc.property(rounds, async (ops) => {
      await store.remove(fromKey('a'));
      const oneByOne = new SerialEngine();
      for (const round of ops) {
        const responses = await Promise.all(round.map((op) => responseTo(store, op)));
        const done = responses.flatMap((response, i) =>
          response ? [{ op: round[i] ?? txn({}), response }] : [],
        );
        for (const { op, response } of done.sort(inOrder))
          expect(plain(response, (revision) => revision)).toEqual(
            oneByOne.response(op, response.header.revision),
          );
      }
    });
    await fc.assert(property, { seed: 1, numRuns });
    expect(members, 'transactions that shared a commit').toBeGreaterThan(2 * numRuns);
  });
}

/**
 * Returns undefined if etcd rejects the transaction itself. That rejection must not affect other
 * transactions.
 */
async function responseTo(store: Store, op: TxnOp): Promise<WithHeader<TxnResult> | undefined> {
  try {
    return await store.commit(op);
  } catch (error) {
    if (isConclaveError(error, 'INVALID_REQUEST', 'NOT_FOUND')) return undefined;
    throw error;
  }
}

type Done = { readonly response: WithHeader<TxnResult> };

/**
 * Sorts by revision. Within a revision, writes come first, because the other transactions may have seen them.
 */
function inOrder({ response: a }: Done, { response: b }: Done): number {
  return Number(a.header.revision - b.header.revision) || Number(hasWritten(b)) - Number(hasWritten(a));
}

function hasWritten(result: OpResult): boolean {
  if (result.kind === 'txn') return result.responses.some(hasWritten);
  return result.kind === 'put' || (result.kind === 'remove' && result.deleted > 0);
}

/** A reference engine that runs one transaction at a time. */
class SerialEngine {
  readonly #engine = new Engine({ runtime: systemRuntime });
  /** Maps the reference engine's revisions to the revisions of the backend under test. */
  readonly #revisions = new Map<bigint, bigint>();

  response(op: TxnOp, revision: bigint): unknown {
    const { header, ...result } = this.#engine.execute('txn', op);
    if (hasWritten(result)) this.#revisions.set(header.revision, revision);
    return plain(result, (own) => this.#revisions.get(own));
  }
}

/** Converts a result to a form that is easy to compare and read. */
function plain(result: OpResult, revisionOf: (revision: bigint) => bigint | undefined): unknown {
  const pair = ({ key, value, createRevision, modRevision, version }: KeyValue): string =>
    `${toText(key)}=${toText(value)} (${revisionOf(createRevision)}, ${revisionOf(modRevision)}, ${version})`;
  switch (result.kind) {
    case 'txn':
      return [result.succeeded, ...result.responses.map((each) => plain(each, revisionOf))];
    case 'get':
      return result.kvs.map(pair);
    case 'put':
      return { before: result.prevKv && pair(result.prevKv) };
    case 'remove':
      return { removed: result.prevKvs.map(pair) };
  }
}
