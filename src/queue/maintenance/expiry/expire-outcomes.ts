import { isConclaveError } from '../../../base/errors.js';
import { sleep } from '../../../base/runtime.js';
import { compare, get, prefix, put, txn } from '../../../store/model/operations.js';
import { type KeyValue, kvsOf } from '../../../store/model/results.js';
import { readTogether } from '../../../store/read/read-together.js';
import { finestSlices } from '../../model/id-slices.js';
import { decode, encode } from '../../model/records.js';
import { reportRetry, type TermContext } from '../reconcile.js';
import { type Age, olderBy, thinned, withRevision } from './ages.js';
import { type CountedRange, RestartedLeases, runningMsOf, type Sweep } from './restarted-leases.js';

const hourMs = 3_600_000;
/** The shortest interval at which the stored ages are updated. */
const minIntervalMs = 300_000;
/** How often a process notes the revision and the Raft term, which takes no request. */
const observeMs = 30_000;

/** The value of `QueueLayout.ages`. Its durations count from the grant of the key's lease. */
interface AgesRecord extends Sweep {
  readonly ages: readonly Age[];
  /** The Raft term of the last sweep. */
  readonly term: number;
}

/**
 * Removes outcomes and dead letters on time, although every etcd election restarts their leases. It measures their
 * age without any wall clock, as described in `docs/internals/queues.md`. Runs until the signal aborts, and never
 * rejects.
 */
export async function expireOutcomes(context: TermContext): Promise<void> {
  const { client, retention, keepDeadMs, signal } = context;
  const { runtime } = client;
  const expiry = new Expiry(context);
  // A series of elections must not make a struggling etcd list the outcomes each time.
  const shortestMs = Math.min(retention.own.keepMs || Infinity, keepDeadMs || Infinity);
  const spacingMs = clamp(shortestMs / 10, 1_000, minIntervalMs);
  let dueAt = runtime.now() + (expiry.isLong ? 0 : observeMs);
  let { longest } = retention;
  let quietUntil = -Infinity;
  while (!signal.aborted) {
    expiry.observe();
    if (longest !== retention.longest) dueAt = -Infinity; // a job had a longer `keepMs` than this process
    ({ longest } = retention);
    if (runtime.now() >= (expiry.hasNewTerm ? Math.min(dueAt, quietUntil) : dueAt)) {
      if (expiry.hasNewTerm) quietUntil = runtime.now() + spacingMs;
      const delayMs = await expiry.check().catch((error: unknown) => {
        if (!context.signal.aborted) reportRetry(context, 'retained outcomes', error);
        return Math.max(spacingMs, observeMs);
      });
      dueAt = runtime.now() + delayMs;
    }
    const sleepMs = clamp(dueAt - runtime.now(), 1_000, Math.min(spacingMs, observeMs));
    await sleep(runtime, sleepMs, { signal, background: true }).catch(() => {});
  }
}

class Expiry {
  readonly #context: TermContext;
  readonly #restarted: RestartedLeases;
  readonly #generation: number;
  /** This process's setting, or 0 if it has none. */
  readonly #keepDeadMs: number;
  #hasDeadLeases = false;
  /** The ages that this process has observed, as of a monotonic time. They apply while none are stored. */
  #observed: { readonly ages: readonly Age[]; readonly at: number } = { ages: [], at: 0 };
  #checkedTerm: number;
  /** The lease of the latest known record, and a monotonic time at which its ages were already true. */
  #known: { readonly lease: bigint; readonly at: number } | undefined;

  constructor(context: TermContext) {
    this.#keepDeadMs = context.keepDeadMs === Infinity ? 0 : context.keepDeadMs;
    this.#context = context;
    this.#restarted = new RestartedLeases(context);
    this.#generation = context.client.store.context.highWater.generation;
    this.#checkedTerm = this.#term;
  }

  /** Whether outcomes are likely to outlive this process, so that their ages are stored even before an election. */
  get isLong(): boolean {
    return this.#context.retention.longest.keepMs > hourMs || this.#expiresDead;
  }

  get #expiresDead(): boolean {
    return this.#keepDeadMs > 0 || this.#hasDeadLeases;
  }

  get hasNewTerm(): boolean {
    return this.#term !== this.#checkedTerm;
  }

  get #term(): number {
    return Number(this.#context.client.store.context.highWater.latest.raftTerm);
  }

  observe(): void {
    const { runtime, store } = this.#context.client;
    const at = runtime.now();
    const ages = olderBy(this.#observed.ages, at - this.#observed.at);
    this.#observed = {
      ages: thinned(withRevision(ages, store.context.highWater.latest.revision), Infinity),
      at,
    };
  }

  /** Sweeps and updates the ages, if either is due. @returns the time until the next check */
  async check(): Promise<number> {
    const { client, layout, signal } = this.#context;
    const { runtime, store } = client;
    const outcomes = [layout.results, layout.cancelled];
    const slices = layout.retained.flatMap((start) =>
      (outcomes.includes(start) ? finestSlices(store, start, outcomes.length) : [prefix(start)]).map(
        (keys) => ({ start, keys }),
      ),
    );
    const counts = slices.map(({ keys }) => get(keys, { countOnly: true }));
    const { revision, results } = await readTogether(store, [get(layout.ages), ...counts], { signal });
    const [kv] = results[0].kvs;
    const retained: readonly CountedRange[] = slices
      .map((slice, i) => ({ ...slice, count: results[1 + i]?.count ?? 0 }))
      .filter(({ count }) => count > 0);
    this.#hasDeadLeases = retained.some(({ start }) => start === layout.deadLeases);
    const term = this.#term;
    let record: AgesRecord = {
      ages: this.#observed.ages,
      term: this.#checkedTerm,
      sweepInMs: Infinity,
      longestMs: 0,
    };
    if (retained.length === 0) {
      if (kv) await this.#discard(kv.lease);
      this.#checkedTerm = term;
      return this.#delayAfter({ ...record, term });
    }

    const stored = kv && recordIn(kv);
    if (stored) {
      const elapsedMs = await this.#elapsedMs(kv);
      const dueInMs = this.#delayAfter(stored) - elapsedMs;
      if (term === stored.term && !this.hasNewTerm && dueInMs > 0) return dueInMs;
      record = after(stored, elapsedMs);
    }
    const at = runtime.now();
    record = { ...record, ages: withRevision(record.ages, revision) };
    try {
      // Before the write, which etcd rejects while it is over quota.
      if (term !== record.term || record.sweepInMs <= 0)
        record = { ...record, term, ...(await this.#restarted.sweep(retained, record.ages, term)) };
    } finally {
      if (this.#isNeeded(record)) await this.#replace(kv, after(record, runtime.now() - at));
      else if (kv) await this.#discard(kv.lease);
    }
    this.#checkedTerm = term;
    return this.#delayAfter(record);
  }

  #isNeeded({ sweepInMs, term }: AgesRecord): boolean {
    return this.isLong || sweepInMs < Infinity || term !== this.#term;
  }

  /**
   * etcd measures across restarts of processes, and this process measures across elections. After both a restart and
   * an election, the time from the last write to the election is lost, which only delays the expiry.
   */
  async #elapsedMs({ lease }: KeyValue): Promise<number> {
    const { client, signal } = this.#context;
    const byEtcd = runningMsOf(await client.store.lease.timeToLive(lease, { signal }));
    const now = client.runtime.now();
    const elapsedMs = Math.max(byEtcd, this.#known?.lease === lease ? now - this.#known.at : 0);
    this.#known = { lease, at: now - elapsedMs };
    return elapsedMs;
  }

  /** Ignores the signal, because an interruption would leave a lease behind. */
  async #replace(kv: KeyValue | undefined, record: AgesRecord): Promise<void> {
    const { client, layout } = this.#context;
    const { runtime, store } = client;
    const at = runtime.now();
    const ttlMs = this.#ttlMsOf(record);
    const { id: lease } = await store.lease.grant({ ttlSeconds: Math.ceil(ttlMs / 1_000) });
    // A wiped or restored cluster reuses revisions, so these ages would make its new outcomes look old.
    if (store.context.highWater.generation !== this.#generation) return this.#discard(lease);
    const write = put(layout.ages, encode({ ...record, ages: thinned(record.ages, ttlMs) }), { lease });
    const isUnchanged = compare.modRevision(layout.ages, '=', kv?.modRevision ?? 0n);
    const { succeeded, responses } = await store
      .commit(txn({ if: [isUnchanged], then: [write], else: [get(layout.ages)] }))
      .catch(async (error: unknown) => {
        if (!isConclaveError(error, 'OUTCOME_UNKNOWN')) await this.#discard(lease);
        throw error;
      });
    // An earlier duplicate of this request may have attached the record to the lease.
    if (!succeeded && kvsOf(responses)[0]?.lease !== lease) return this.#discard(lease);
    this.#known = { lease, at };
    if (kv) await this.#discard(kv.lease);
  }

  async #discard(lease: bigint): Promise<void> {
    await this.#context.client.store.lease.revoke(lease).catch(() => {}); // on failure, the lease expires
  }

  /** The record lasts as long as the leases that it is needed for, which may come from another `keepMs`. */
  #ttlMsOf({ longestMs }: AgesRecord): number {
    return Math.max(hourMs, this.#context.retention.longest.ttlSeconds * 1_000, this.#keepDeadMs, longestMs);
  }

  #delayAfter(record: AgesRecord): number {
    if (!this.#isNeeded(record)) return Infinity;
    // The ages then serve two durations, and must be precise enough for the shorter one.
    if (this.#expiresDead) return Math.min(record.sweepInMs, minIntervalMs);
    return Math.min(record.sweepInMs, clamp(this.#ttlMsOf(record) / 25, minIntervalMs, hourMs));
  }
}

function after(record: AgesRecord, elapsedMs: number): AgesRecord {
  const sweepInMs = Math.ceil(record.sweepInMs - elapsedMs);
  return { ...record, ages: olderBy(record.ages, elapsedMs), sweepInMs };
}

/** Ignores a record without a lease: a tool copied it, perhaps from a cluster with other revisions. */
function recordIn(kv: KeyValue): AgesRecord | undefined {
  const fields: Partial<Record<keyof AgesRecord, unknown>> = decode(kv) ?? {};
  const { ages, term, sweepInMs, longestMs } = fields;
  if (kv.lease === 0n || !Array.isArray(ages) || !ages.every(isAge)) return undefined;
  if (typeof term !== 'number' || typeof longestMs !== 'number') return undefined;
  return { ages, term, longestMs, sweepInMs: typeof sweepInMs === 'number' ? sweepInMs : Infinity };
}

function isAge(value: unknown): value is Age {
  return Array.isArray(value) && value.length === 2 && value.every(Number.isSafeInteger);
}

function clamp(value: number, min: number, max: number): number {
  return Math.min(max, Math.max(min, value));
}
