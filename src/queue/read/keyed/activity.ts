import { toText } from '../../../base/bytes.js';
import { FirstSeen } from '../../../base/first-seen.js';
import { isTime } from '../../../base/runtime.js';
import { isWaitingForTokens } from '../../../core/rate-tokens/rate.js';
import { contentOf } from '../../../core/wait-queue/ticket-value.js';
import { get, type GetOp, prefix } from '../../../store/model/operations.js';
import type { GetResult, KeyValue } from '../../../store/model/results.js';
import { VersionCache, versionId } from '../../../store/read/version-cache.js';
import type { QueueLayout } from '../../model/keys.js';
import { runningAt, waitingAt } from '../../model/location.js';
import { workerProfileIn } from '../../model/worker-profile.js';
import type { Pending } from '../reader.js';
import {
  type Claim,
  delayedActivity,
  maxClaims,
  maxRetries,
  maxTickets,
  minStepCheckAgeMs,
  type WorkerActivity,
  workersOf,
} from '../sample/activity.js';
import { tryDecode } from '../try-decode.js';

/** Each running job has two keys. */
const maxActiveKeys = 2 * maxClaims;

/** Reads the activity of a queue from tickets and attempt histories. It never reads the value of a job. */
export class ActivityReader {
  readonly #layout: QueueLayout;
  readonly #values = new VersionCache((kv) => kv);
  /** The revision of the previous read. A claim that is newer may be short-lived, and is not read yet. */
  #revision: bigint | undefined;
  /** When each step and each write of a claim was first seen. */
  readonly #writes = new FirstSeen();

  constructor(layout: QueueLayout) {
    this.#layout = layout;
  }

  /** Returns the reads that list the keys. */
  reads(): readonly GetOp[] {
    const { active, waiting, permits, rate, delayed } = this.#layout;
    const list = (start: string, limit: number): GetOp => get(prefix(start), { limit, keysOnly: true });
    return [
      list(active, maxActiveKeys),
      ...[waiting, permits, rate].map((start) => list(start, maxTickets)),
      list(delayed, maxRetries),
    ];
  }

  /**
   * @param results the responses to `reads`
   * @returns the reads of the values that are not cached, and the function that takes their responses
   */
  prepare(results: readonly GetResult[], revision: bigint, now: number): Pending<WorkerActivity> {
    const [active = [], idle = [], permits = [], rate = [], delayed = []] = results.map(({ kvs }) => kvs);
    const { claims, runningCount } = claimKeysIn(this.#layout, active);
    const previous = this.#revision ?? revision;
    const checked = claims.slice(0, maxTickets).filter(({ claim }) => claim.createRevision <= previous);
    // The ticket that a session wrote last has its latest profile. A claim wins over the permit that it moved.
    const tickets = [...permits, ...claims.map(({ claim }) => claim), ...idle].sort(byLastWrite);
    const newest = [...new Map(tickets.map((kv) => [leaseInKey(kv), kv])).values()].slice(0, maxTickets);
    // A progress report overwrites the time in the claim, and then only the record has the start of the attempt.
    const records = checked.flatMap(({ claim, record }) => (claim.version > 1n && record) || []);
    const wanted = new Set([...checked.map(({ claim }) => claim), ...records, ...newest, ...delayed]);
    const missing = this.#values.retain([...wanted]);
    const old = checked.filter(
      ({ claim }) => now - (contentOf(this.#values.get(claim) ?? claim)?.since ?? 0) >= minStepCheckAgeMs,
    );
    const reads = [
      ...missing.map(({ key }) => get(key, { revision })),
      ...old.map(({ bodyKey }) => get(bodyKey, { revision, keysOnly: true })),
    ];
    const finish = (responses: readonly GetResult[]): WorkerActivity => {
      const found = responses.map(({ kvs }) => kvs[0]);
      for (const kv of found.splice(0, missing.length)) if (kv) this.#values.add(kv);
      const bodies = new Map(old.map((keys, i) => [keys, found[i]]));
      this.#writes.startRound(now);
      const all = claims.map((keys) => this.#claimOf(keys, bodies.get(keys)));
      const { count = 0, more = false } = results[0] ?? {};
      const running = more ? Math.ceil(count / 2) : runningCount;
      const delayedJobs = this.#valuesOf(delayed).flatMap(
        (kv) => tryDecode(() => waitingAt(this.#layout, toText(kv.key), kv)) ?? [],
      );
      this.#revision = revision;
      return {
        runningCount: running,
        claimCount: count - running,
        claims: all,
        workers: workersOf(this.#valuesOf(newest).toSorted(byLastWrite).map(sessionOf), all),
        demand: results[2]?.count ?? 0,
        isRateExhausted: rate.some(isWaitingForTokens),
        ...delayedActivity(delayedJobs, results[4]?.more ?? false),
      };
    };
    return { reads, finish };
  }

  #valuesOf(keys: readonly KeyValue[]): readonly KeyValue[] {
    return keys.flatMap((key) => this.#values.get(key) ?? []);
  }

  /** @param body the key of the job's body, if it was read */
  #claimOf({ id, claim, record }: ClaimKeys, body: KeyValue | undefined): Claim {
    const listed = { id, lease: leaseInKey(claim), revision: claim.createRevision };
    // A write that the dashboard saw happen is recent, even if the worker's clock is behind.
    const seenAt = this.#writes.since(versionId(claim));
    const writtenAt = seenAt === this.#writes.startedAt ? 0 : seenAt;
    const ticket = this.#values.get(claim);
    const { holder, since } = (ticket && contentOf(ticket)) ?? {};
    if (!holder || since === undefined) return listed;
    // A step rewrites the body.
    const steppedAt =
      body && body.modRevision > claim.createRevision ? this.#writes.since(versionId(body)) : since;
    const startedAt = startIn(record && this.#values.get(record)) ?? since;
    return {
      ...listed,
      details: { holder, since: startedAt, activeAt: Math.max(since, writtenAt, steppedAt) },
    };
  }
}

/** The keys of a claimed job, without their values. */
interface ClaimKeys {
  readonly id: string;
  readonly claim: KeyValue;
  readonly record: KeyValue | undefined;
  readonly bodyKey: string;
}

/** @returns the claims, oldest first, and the number of running jobs, including those that lost their worker */
function claimKeysIn(
  layout: QueueLayout,
  active: readonly KeyValue[],
): { readonly claims: readonly ClaimKeys[]; readonly runningCount: number } {
  const records = new Map<string, KeyValue>();
  const claims: ClaimKeys[] = [];
  for (const kv of active) {
    const key = toText(kv.key);
    const { id = '', role } = layout.parse(key) ?? {};
    // The record of a job sorts before its claim.
    if (role === 'running') records.set(id, kv);
    else
      claims.push({
        id,
        claim: kv,
        record: records.get(id),
        bodyKey: layout.relatedTo(key.slice(0, key.lastIndexOf('/'))).body,
      });
  }
  claims.sort((a, b) => Number(a.claim.createRevision - b.claim.createRevision));
  return { claims, runningCount: records.size };
}

/** Returns the lease that the name of a ticket starts with. etcd 3.7 omits `lease` from a read without values. */
function leaseInKey({ key, lease }: KeyValue): bigint {
  const [, hex] = /\/([0-9a-f]+)-\d+(?:\.\d+)?$/.exec(toText(key)) ?? [];
  return hex === undefined ? lease : BigInt(`0x${hex}`);
}

function byLastWrite(a: KeyValue, b: KeyValue): number {
  return Number(a.modRevision - b.modRevision);
}

function sessionOf(ticket: KeyValue): Parameters<typeof workersOf>[0][number] {
  const { holder } = contentOf(ticket) ?? {};
  return {
    lease: leaseInKey(ticket),
    holder,
    profile: workerProfileIn(ticket),
    revision: ticket.modRevision,
  };
}

function startIn(record: KeyValue | undefined): number | undefined {
  const since = record && tryDecode(() => runningAt(record, undefined).record.since);
  return isTime(since) ? since : undefined;
}
