import {
  compare,
  ConflictError,
  FencedOutError,
  get,
  type Hold,
  isConclaveError,
  put,
  toText,
  txn,
} from '../../../../src/index.js';
import { parseFacts } from '../../history/facts.js';
import { checkHolding } from '../../history/invariants/holding.js';
import { checkRegister } from '../../history/invariants/register.js';
import { checkTokens, checkWitness } from '../../history/invariants/tokens.js';
import { checkGrantOrder } from '../../history/invariants/grant-order.js';
import type { WaitQueueEvidence } from '../../history/wait-queue.js';
import { lifetimesOf } from '../../history/lifetimes.js';
import { lockCalls } from '../../history/lock-calls.js';
import { mutex } from '../../history/lock-kinds.js';
import { lockModel } from '../../history/models/lock.js';
import { withUniqueKeys } from '../../history/unique-keys.js';
import { operationsOf, type Violation } from '../../history/record.js';
import { checkLinearizable } from '../../history/wgl.js';
import { Witness } from '../../history/witness.js';
import type { WorkloadContext, Evidence, Workload } from '../../workload/workload.js';
import type { ClusterContext } from '../loads.js';

/** Two clients compete for each lock, so that one can take over when the other is paused. */
export const clientsPerLock = 2;

/** Returns the key that a lock protects. It is outside the namespace. */
export const registerOf = (lock: string): string => `app/${lock}`;

/** Returns the lock that the clients in a slot compete for. */
export const lockOf = (slot: number): string => `m${Math.floor(slot / clientsPerLock)}`;

/**
 * Clients increment a counter under a mutex without checking that they still hold it. A paused client
 * therefore writes when it resumes, and only the fence in the transaction can reject the write. The probe
 * points are `use.begin`, `use.write` (before a write) and `use.sent` (while the write is in flight).
 */
export const register: Workload = {
  name: 'register',
  runRound: (context) => runRound(context, 'fenced'),
  check,
};

/** The same workload without the fence. The checkers must detect the resulting stale writes. */
export const unfencedRegister: Workload = {
  name: 'unfenced-register',
  runRound: (context) => runRound(context, 'unfenced'),
  check,
};

async function runRound(context: WorkloadContext, kind: 'fenced' | 'unfenced'): Promise<void> {
  const { conclave, signal } = context;
  const lock = lockOf(Number(/^c(\d+)/.exec(context.name)?.[1] ?? 0));
  const hold = await context.call(
    'acquire',
    lock,
    {},
    () => conclave.mutex(lock).acquire({ signal }),
    ({ key, fencingToken }) => ({ key, token: Number(fencingToken) }),
  );
  context.claim(lock, hold);
  const held = { key: hold.key, token: Number(hold.fencingToken) };
  const use: Use = { lock, hold, held, fence: kind === 'fenced' ? hold.guard() : [] };
  try {
    await useTwice(context as ClusterContext, use);
  } finally {
    await context.call('release', lock, held, () => hold.release()).catch(() => {});
  }
}

interface Use {
  readonly lock: string;
  readonly hold: Hold;
  readonly held: { readonly key: string; readonly token: number };
  readonly fence: ReturnType<Hold['guard']>;
}

async function useTwice(context: ClusterContext, use: Use): Promise<void> {
  context.probe('use.begin');
  for (let writes = 2; writes > 0; writes--) {
    await context.pause(context.random.between(20, 120));
    const end = await untilResponse(() => increment(context, use));
    if (end === 'done') continue;
    context.note(end, use.lock, use.held);
    return;
  }
}

/** Retries `work` until etcd accepts or rejects it. Returns `gave up` if no attempt gets a response. */
async function untilResponse(work: () => Promise<void>): Promise<'done' | 'rejected' | 'gave up'> {
  for (let tries = 0; tries < 20; tries++) {
    try {
      await work();
      return 'done';
    } catch (error) {
      if (!isConclaveError(error)) throw error;
      if (error.code === 'FENCED_OUT') return 'rejected';
    }
  }
  return 'gave up';
}

async function increment(context: ClusterContext, { lock, hold, held, fence }: Use): Promise<void> {
  const { store } = context.conclave;
  const key = registerOf(lock);
  const reject = (): never => {
    throw new FencedOutError('the fence rejected the write', hold);
  };
  const read = await store.txn({ if: fence, then: [get(key)] });
  if (!read.succeeded) return reject();
  const pair = read.responses[0].kvs[0];
  const before = pair ? Number(parseFacts(toText(pair.value))['n']) : 0;
  const value = JSON.stringify({ token: held.token, client: context.name, n: before + 1 });
  context.probe('use.write');
  // The fence accepts a delayed duplicate of the holder's own write. Only the revision that was read can
  // detect it.
  const isAsRead = fence.length > 0 ? [compare.modRevision(key, '=', pair?.modRevision ?? 0n)] : [];
  const write = async (): Promise<number> => {
    const writing = store.txn({ if: fence, then: [txn({ if: isAsRead, then: [put(key, value)] })] });
    setImmediate(() => setImmediate(() => context.probe('use.sent')));
    const { succeeded, header, responses } = await writing;
    if (!succeeded) return reject();
    if (!responses[0].succeeded) throw new ConflictError('an earlier write arrived late');
    return Number(header.revision);
  };
  await context.call('write', lock, held, write, (revision) => ({ revision }));
}

function check(recorded: Evidence): Violation[] {
  const { entries, changes, namespace, lagMs = 0 } = withUniqueKeys(recorded);
  const operations = operationsOf(entries);
  const lifetimes = lifetimesOf(changes);
  const witness = new Witness(operations);
  const locks = [...new Set(operations.map(({ on }) => on))];
  return locks.flatMap((lock) => {
    const ticketPrefix = `${namespace}/lock/${lock}/`;
    const lockOperations = operations.filter(({ on }) => on === lock);
    const waitQueue = { kind: mutex, ticketPrefix, operations: lockOperations };
    const evidence: WaitQueueEvidence = { ...waitQueue, changes, lifetimes, lagMs, witness };
    return [
      ...checkRegister(evidence, registerOf(lock)),
      ...checkHolding(evidence),
      ...checkTokens(lockOperations),
      ...checkWitness(lockOperations),
      ...checkGrantOrder(evidence),
      ...checkLinearizable(lockModel(mutex), lockCalls(mutex, lockOperations, changes)),
    ];
  });
}
