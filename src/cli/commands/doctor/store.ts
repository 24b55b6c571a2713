import { compactionKey } from '../../../base/keys.js';
import { type DatabaseUsage, fullest, longHistory, usageText, usedShare } from '../../../base/quota.js';
import {
  compare,
  type Conclave,
  fromKey,
  get,
  isConclaveError,
  UnavailableError,
  type WatchNotice,
} from '../../../index.js';
import { lastCompactionIn } from '../../../store/compactor.js';
import { isDenied } from '../../../store/request/rejections.js';
import { lookAlikes, lookAlikesAdvice } from '../../hints/similar-names.js';
import { type CheckContext, type CheckResult, note, ok, problem, warning } from './finding.js';

const autoCompactionAdvice = 'set --auto-compaction-retention (off by default) to 10m or less';
const rounds = 20;
/** etcd raises a TTL this short to its minimum, which is at least 1.5 election timeouts. */
const tinyTtlSeconds = 1;
const probeTtlSeconds = 30;
/** How long to wait for the expected notification from a watch. */
const watchMs = 5_000;
/** The history of a small job per revision, from `docs/operations/capacity.md`. */
const bytesPerRevision = 600;
/** The history doubles between two periodic compactions, and should then stay below 80% of the quota. */
const maxHistoryShare = 0.4;
/** The default of etcd's `--max-txn-ops`. Conclave's own transactions never need more. */
const defaultTxnOps = 128;
/** The lowest limit to which Conclave's batches are known to adapt. */
const minTxnOps = 32;

/** Latency samples, in milliseconds. */
export interface Delays {
  readonly reads: readonly number[];
  readonly writes: readonly number[];
}

/** Checks the user's permissions in the namespace, using a probe key that is attached to a lease. */
export async function checkPermissions(context: CheckContext): Promise<readonly CheckResult[]> {
  const { conclave, hasLogin } = context;
  const { store, namespace } = conclave;
  const key = probeKey(conclave);
  const { id } = await store.lease.grant({ ttlSeconds: probeTtlSeconds });
  const denied: string[] = [];
  const attempt = async (what: string, work: () => Promise<unknown>): Promise<void> => {
    await work().catch((error: unknown) => {
      if (!isConclaveError(error, 'AUTH')) throw error;
      denied.push(what);
    });
  };
  await attempt('put', () => store.put(key, '', { lease: id }));
  await attempt('get', () => store.get(key));
  await attempt('watch', () => watchUntil(conclave, key, ({ kind }) => kind === 'created'));
  await attempt('delete', () => store.remove(key));
  await attempt('revoke leases', () => store.lease.revoke(id));
  if (denied.length > 0)
    return [
      problem(
        'permissions',
        `this user lacks permission to ${denied.join(', ')} under ${namespace}/`,
        `grant the user a role with readwrite permission on the prefix ${namespace}/`,
      ),
    ];
  const outside = hasLogin && (await mayReadEverything(conclave));
  if (outside)
    return [
      warning(
        'permissions',
        `this user can put, get, watch and delete under ${namespace}/, but can also read all other keys`,
        `a role with readwrite permission on the prefix ${namespace}/ is sufficient`,
      ),
    ];
  const also = hasLogin ? ', and this user cannot read the entire keyspace' : ' without a password';
  return [ok('permissions', `put, get, watch and delete are allowed under ${namespace}/${also}`)];
}

/** Measures read and write latency, and compares it with the time available for a lease renewal. */
export async function checkDelays(context: CheckContext): Promise<readonly CheckResult[]> {
  const { store } = context.conclave;
  const key = probeKey(context.conclave);
  const { id } = await store.lease.grant({ ttlSeconds: probeTtlSeconds });
  const reads: number[] = [];
  const writes: number[] = [];
  try {
    for (let round = 0; round < rounds; round++) {
      writes.push(await timed(() => store.put(key, String(round), { lease: id })));
      reads.push(await timed(() => store.get(key)));
    }
  } finally {
    await store.lease.revoke(id).catch(() => {}); // the lease expires anyway
  }
  return evaluateDelays({ reads, writes }, context.sessionTtlMs);
}

export function evaluateDelays({ reads, writes }: Delays, sessionTtlMs: number): readonly CheckResult[] {
  const worst = Math.max(...reads, ...writes);
  const text = `median latency is ${spread(reads)} for reads and ${spread(writes)} for writes, over ${writes.length} requests each`;
  const third = sessionTtlMs / 3;
  if (worst > 2 * third)
    return [
      problem(
        'delays',
        `${text}. A session with a TTL of ${sessionTtlMs} ms is lost whenever a renewal is this slow`,
        'investigate the latency of etcd (usually its disk) and the network, or increase sessionTtlMs',
      ),
    ];
  if (worst > third)
    return [
      warning(
        'delays',
        `${text}. A session with a TTL of ${sessionTtlMs} ms allows only ${Math.round(2 * third)} ms for a slow renewal`,
        'investigate the latency of etcd (usually its disk) and the network, or increase sessionTtlMs',
      ),
    ];
  return [ok('delays', text)];
}

/**
 * Checks that sessions survive an etcd leader election. The election timeout is inferred from the minimum
 * lease TTL.
 */
export async function checkSessionTtl({
  conclave,
  sessionTtlMs,
}: CheckContext): Promise<readonly CheckResult[]> {
  const { store } = conclave;
  const delayMs = await timed(() => store.get(probeKey(conclave)));
  const { id, ttlSeconds } = await store.lease.grant({ ttlSeconds: tinyTtlSeconds });
  await store.lease.revoke(id);
  return evaluateTtl(sessionTtlMs, ttlSeconds, delayMs);
}

/** @param shortestTtlSeconds the minimum TTL that etcd grants: 1.5 election timeouts, rounded up */
export function evaluateTtl(
  sessionTtlMs: number,
  shortestTtlSeconds: number,
  delayMs: number,
): readonly CheckResult[] {
  const electionMs = (shortestTtlSeconds * 1_000) / 1.5;
  const neededMs = Math.ceil(3 * (electionMs + delayMs));
  const text = `the session TTL is ${sessionTtlMs} ms and the election timeout is at most ${Math.round(electionMs)} ms`;
  if (sessionTtlMs < shortestTtlSeconds * 1_000)
    return [
      warning(
        'ttl',
        `${text}. etcd raises the TTL to ${shortestTtlSeconds} s, so crashes are detected later than configured`,
        `set sessionTtlMs to at least ${neededMs}`,
      ),
    ];
  if (sessionTtlMs < neededMs)
    return [
      warning(
        'ttl',
        `${text}. Sessions can expire during an etcd leader election, which loses all locks`,
        `set sessionTtlMs to at least ${neededMs}`,
      ),
    ];
  return [ok('ttl', `${text}, so sessions survive an etcd leader election`)];
}

/**
 * Checks how much history etcd retains. The auto-compaction setting cannot be queried, but a watch reveals
 * the compact revision.
 */
export async function checkHistory({ conclave, reachable }: CheckContext): Promise<readonly CheckResult[]> {
  const { store } = conclave;
  const key = probeKey(conclave);
  const { header } = await store.get(key);
  const inUse = reachable.map(({ status: { dbSizeInUseBytes, dbSizeQuotaBytes: quota } }) => ({
    sizeBytes: Number(dbSizeInUseBytes),
    quotaBytes: quota === undefined ? quota : Number(quota),
  }));
  const compactRevision = await compactRevisionOf(conclave, key);
  if (await isLastResort(conclave, compactRevision)) {
    const text = 'only Conclave has compacted the history, as a last resort before it fills the quota';
    return [warning('history', text, autoCompactionAdvice)];
  }
  return evaluateHistory(header.revision, compactRevision, fullest(inUse));
}

async function isLastResort({ store }: Conclave, compactRevision: bigint): Promise<boolean> {
  try {
    const [plan] = (await store.get(compactionKey)).kvs;
    return plan !== undefined && lastCompactionIn(plan.value) === compactRevision;
  } catch (error) {
    if (isDenied(error)) return false;
    throw error;
  }
}

/**
 * Returns the compact revision. A read only reveals that a compaction happened. A watch from revision 1
 * reports the revision shortly after it is created.
 */
async function compactRevisionOf(conclave: Conclave, key: string): Promise<bigint> {
  try {
    await conclave.store.get(key, { revision: 1n });
    return 0n;
  } catch (error) {
    if (!isConclaveError(error, 'COMPACTED')) throw error;
  }
  try {
    await watchUntil(conclave, key, () => false, 1n);
  } catch (error) {
    if (isConclaveError(error, 'COMPACTED')) return error.compactRevision;
    throw error;
  }
  return 0n;
}

/**
 * A long history does not show that compaction is off, because a busy cluster writes millions of revisions within its
 * retention. It is therefore evaluated by its size.
 *
 * @param compactRevision the oldest retained revision, or 0n if the history was never compacted
 * @param inUse the part of the database that is in use, if this user may read it
 */
export function evaluateHistory(
  revision: bigint,
  compactRevision: bigint,
  inUse?: DatabaseUsage,
): readonly CheckResult[] {
  const kept = revision - compactRevision;
  const advice = autoCompactionAdvice;
  if (compactRevision === 0n) {
    const text = `all ${kept} revisions are retained, because the history has never been compacted`;
    return [kept > longHistory ? warning('history', text, advice) : note('history', `${text}; ${advice}`)];
  }
  const text = `${kept} revisions are retained; revisions before ${compactRevision} are compacted`;
  if (kept <= longHistory) return [ok('history', text)];

  const usage = inUse ?? { sizeBytes: Number(kept) * bytesPerRevision, quotaBytes: undefined };
  const withSize = `${text}. The ${inUse ? 'size in use' : 'estimated size'} is ${usageText(usage)}`;
  if (usedShare(usage) > maxHistoryShare)
    return [
      warning(
        'history',
        `${withSize}, and the history can double between two compactions`,
        `${advice}, or raise --quota-backend-bytes`,
      ),
    ];
  return [note('history', `${withSize}. If the compacted revision does not advance, ${advice}`)];
}

/** Checks etcd's `--max-txn-ops`, which cannot be queried, by a binary search with read-only transactions. */
export async function checkTransactions({
  conclave,
}: Pick<CheckContext, 'conclave'>): Promise<readonly CheckResult[]> {
  const check = 'transactions';
  if (await acceptsTxnOps(conclave, defaultTxnOps))
    return [ok(check, `--max-txn-ops is at least the default of ${defaultTxnOps}`)];
  let limit = 0;
  for (let step = defaultTxnOps / 2; step >= 1; step /= 2)
    if (await acceptsTxnOps(conclave, limit + step)) limit += step;
  const text = `--max-txn-ops is ${limit}`;
  const advice = `raise it to the default of ${defaultTxnOps}`;
  return limit < minTxnOps
    ? [problem(check, `${text}, and Conclave needs at least ${minTxnOps}`, advice)]
    : [
        warning(
          check,
          `${text}, so batches are slower, and large multi-locks and atomic enqueues fail`,
          advice,
        ),
      ];
}

/** Uses comparisons, because the store would nest a list of operations until it fits. */
async function acceptsTxnOps(conclave: Conclave, count: number): Promise<boolean> {
  const comparison = compare.version(probeKey(conclave), '=', 0n);
  try {
    await conclave.store.txn({ if: Array.from({ length: count }, () => comparison) });
    return true;
  } catch (error) {
    if (isConclaveError(error, 'INVALID_REQUEST')) return false;
    throw error;
  }
}

/** Checks for lock names that look identical but differ in Unicode normalization, and so are separate locks. */
export async function checkNames({ conclave }: CheckContext): Promise<readonly CheckResult[]> {
  const names: string[] = [];
  for await (const { name } of conclave.list()) names.push(name);
  const found = lookAlikes(names).map((text) => warning('names', text, lookAlikesAdvice));
  return found.length > 0 ? found : [ok('names', 'no locks in use have look-alike names')];
}

/** Reports that clocks were not checked, because they cannot be measured through etcd. */
export function aboutClocks(): CheckResult {
  return note(
    'clocks',
    'skipped: etcd does not report its time. Clocks must run at the same rate but need not be synchronized. `since` in listings comes from the clock of the holder',
  );
}

function probeKey({ namespace }: Conclave): string {
  return `${namespace}/doctor/probe-${process.pid}`;
}

/**
 * Resolves when a watch delivers a notice that satisfies `isEnough`.
 *
 * @throws UnavailableError if that takes longer than `watchMs`, because a watch has no timeout of its own
 */
async function watchUntil(
  { store }: Conclave,
  key: string,
  isEnough: (notice: WatchNotice) => boolean,
  startRevision = 0n,
): Promise<void> {
  const signal = AbortSignal.timeout(watchMs);
  try {
    for await (const notice of store.watch(key, { startRevision, signal })) if (isEnough(notice)) return;
  } catch (error) {
    if (!signal.aborted) throw error;
    throw new UnavailableError(`watch ${key}: no response within ${watchMs} ms`, { cause: error });
  }
}

/** etcd checks the permissions of both branches. Running the read would visit every key, and delay all writes. */
async function mayReadEverything({ store }: Conclave): Promise<boolean> {
  try {
    await store.txn({ else: [get(fromKey('\0'), { countOnly: true })] });
    return true;
  } catch (error) {
    if (isConclaveError(error, 'AUTH')) return false;
    throw error;
  }
}

async function timed(work: () => Promise<unknown>): Promise<number> {
  const start = performance.now();
  await work();
  return performance.now() - start;
}

/** Formats the median and the maximum, such as `3 ms (max 12)`. */
function spread(delays: readonly number[]): string {
  const sorted = [...delays].sort((a, b) => a - b);
  const median = sorted[Math.floor(sorted.length / 2)] ?? 0;
  return `${round(median)} ms (max ${round(sorted.at(-1) ?? 0)})`;
}

function round(ms: number): string {
  return ms < 10 ? ms.toFixed(1) : String(Math.round(ms));
}
