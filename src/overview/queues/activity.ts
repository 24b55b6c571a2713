import { toText } from '../../base/bytes.js';
import { contentOf } from '../../line/ticket-value.js';
import type { QueueLayout } from '../../queue/model/keys.js';
import { waitingAt } from '../../queue/model/location.js';
import { type WorkerProfile, workerProfileIn } from '../../queue/model/worker-profile.js';
import type { Holder } from '../../session/holder.js';
import { get, type GetOp, prefix } from '../../store/model/operations.js';
import type { GetResult, KeyValue } from '../../store/model/results.js';
import { processKey } from '../resource-id.js';
import { isWaitingForTokens } from '../resources/rate-limiters.js';
import { holderOf, leaseOf, sinceOf } from '../resources/tickets.js';
import { patternOf, shortError } from './error-groups.js';
import { VersionCache } from './version-cache.js';

/** Each running job has two keys. Beyond this many keys, jobs are only counted. */
const maxActiveKeys = 2_000;
/** The number of tickets that are listed of each kind, and of long-running jobs that are checked. */
export const maxTickets = 100;
/** The number of delayed jobs whose attempt history is read. */
const maxRetries = 20;
/** Younger jobs cannot count as stalled, so their steps do not matter. */
const minStepCheckAgeMs = 30_000;

/** A running job whose worker is alive. */
export interface Claim {
  readonly id: string;
  readonly lease: bigint;
  readonly revision: bigint;
  /** Known only for the oldest `maxTickets` claims. Times are wall-clock milliseconds. */
  readonly details?: {
    readonly holder: Holder;
    readonly since: number;
    /** The time of the claim, or of the latest progress report or step. */
    readonly activeAt: number;
  };
}

/** A process that works on the queue. */
export interface Worker {
  readonly key: string;
  readonly holder: Holder | undefined;
  /** Oldest first. */
  readonly claims: readonly Claim[];
  /** Undefined for older releases. */
  readonly profile: WorkerProfile | undefined;
}

/** A job that is waiting for another attempt. */
export interface Retry {
  readonly id: string;
  readonly failures: number;
  readonly error: string;
  readonly pattern: string;
}

/** What the workers of a queue are doing, at one revision. */
export interface Activity {
  readonly runningCount: number;
  readonly claimCount: number;
  /** Oldest first. */
  readonly claims: readonly Claim[];
  readonly workers: readonly Worker[];
  /** The number of calls that hold or wait for a `maxRunning` permit. */
  readonly permits: number;
  readonly isWaitingForTokens: boolean;
  /** The failed jobs among the first delayed jobs. `isSample` means that there are more delayed jobs. */
  readonly retries: { readonly jobs: readonly Retry[]; readonly isSample: boolean };
}

/** Reads the activity of a queue from tickets and attempt histories. It never reads the value of a job. */
export class ActivityReader {
  readonly #layout: QueueLayout;
  readonly #values = new VersionCache((kv) => kv);
  /** The revision of the previous read. A claim that is newer may be short-lived, and is not read yet. */
  #revision: bigint | undefined;
  /** When each progress report and step without a time of its own was first seen, by key and revision. */
  #firstSeen = new Map<string, number>();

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
  prepare(
    results: readonly GetResult[],
    revision: bigint,
    now: number,
  ): { readonly reads: readonly GetOp[]; readonly finish: (responses: readonly GetResult[]) => Activity } {
    const [active = [], idle = [], permits = [], rate = [], delayed = []] = results.map(({ kvs }) => kvs);
    const roles = active.map((kv) => ({ kv, ...this.#layout.parse(toText(kv.key)) }));
    const claims = roles.filter(({ role }) => role === 'claim').sort((a, b) => byAge(a.kv, b.kv));
    const previous = this.#revision ?? revision;
    const checked = claims.slice(0, maxTickets).filter(({ kv }) => kv.createRevision <= previous);
    // The newest ticket of a session has its latest profile.
    const tickets = [...claims.map(({ kv }) => kv), ...idle, ...permits].sort(byAge);
    const newest = [...new Map(tickets.map((kv) => [kv.lease, kv])).values()].slice(0, maxTickets);
    const wanted = new Set([...checked.map(({ kv }) => kv), ...newest, ...rate, ...delayed]);
    const missing = this.#values.retain([...wanted]);
    const ageOf = (kv: KeyValue): number => now - (sinceOf(this.#values.get(kv) ?? kv) ?? 0);
    const stepped = checked.filter(({ kv }) => ageOf(kv) >= minStepCheckAgeMs);
    const reads = [
      ...missing.map(({ key }) => get(key, { revision })),
      ...stepped.map(({ kv }) => get(this.#bodyKeyOf(kv), { revision, keysOnly: true })),
    ];
    const finish = (responses: readonly GetResult[]): Activity => {
      const found = responses.map(({ kvs }) => kvs[0]);
      for (const kv of found.splice(0, missing.length)) if (kv) this.#values.add(kv);
      const bodies = new Map(stepped.map(({ kv }, i) => [kv, found[i]]));
      const details = this.#detailsOf(new Map(checked.map(({ kv }) => [kv, bodies.get(kv)])), now);
      const all = claims.map(({ kv, id = '' }): Claim => {
        return { id, lease: kv.lease, revision: kv.createRevision, ...details.get(kv) };
      });
      const { count = 0, more = false } = results[0] ?? {};
      const runningCount = more
        ? Math.ceil(count / 2)
        : roles.filter(({ role }) => role === 'running').length;
      this.#revision = revision;
      return {
        ...{ runningCount, claimCount: count - runningCount, claims: all },
        workers: workersOf(this.#valuesOf(newest), all),
        permits: results[2]?.count ?? 0,
        isWaitingForTokens: this.#valuesOf(rate).some(isWaitingForTokens),
        retries: {
          jobs: this.#valuesOf(delayed).flatMap((kv) => retryIn(this.#layout, kv) ?? []),
          isSample: results[4]?.more ?? false,
        },
      };
    };
    return { reads, finish };
  }

  #valuesOf(keys: readonly KeyValue[]): readonly KeyValue[] {
    return keys.flatMap((key) => this.#values.get(key) ?? []);
  }

  #bodyKeyOf(claim: KeyValue): string {
    const key = toText(claim.key);
    return this.#layout.relatedTo(key.slice(0, key.lastIndexOf('/'))).body;
  }

  /** @param bodies the key of each claim's body, if it was read */
  #detailsOf(
    bodies: ReadonlyMap<KeyValue, KeyValue | undefined>,
    now: number,
  ): ReadonlyMap<KeyValue, Pick<Claim, 'details'>> {
    const previous = this.#firstSeen;
    this.#firstSeen = new Map();
    const firstSeen = ({ key, modRevision }: KeyValue): number => {
      const id = `${modRevision} ${toText(key)}`;
      const at = previous.get(id) ?? now;
      this.#firstSeen.set(id, at);
      return at;
    };
    const details = new Map<KeyValue, Pick<Claim, 'details'>>();
    for (const [claim, body] of bodies) {
      const { holder, since, progress, progressAt } = contentOf(this.#values.get(claim) ?? claim) ?? {};
      if (!holder || since === undefined) continue;
      const reportedAt = progressAt ?? (progress === undefined ? since : firstSeen(claim));
      // A step rewrites the body.
      const steppedAt = body && body.modRevision > claim.createRevision ? firstSeen(body) : since;
      details.set(claim, { details: { holder, since, activeAt: Math.max(reportedAt, steppedAt) } });
    }
    return details;
  }
}

function byAge(a: KeyValue, b: KeyValue): number {
  return Number(a.createRevision - b.createRevision);
}

/** @param tickets the newest ticket of each lease. A process can have several leases */
function workersOf(tickets: readonly KeyValue[], claims: readonly Claim[]): readonly Worker[] {
  const byLease = new Map<bigint, Claim[]>(tickets.map(({ lease }) => [lease, []]));
  for (const claim of claims) byLease.get(claim.lease)?.push(claim);
  const workers = new Map<string, Worker>();
  for (const ticket of tickets.toSorted(byAge)) {
    const holder = holderOf(ticket);
    const key = holder ? processKey(holder) : leaseOf(ticket);
    const own = [...(workers.get(key)?.claims ?? []), ...(byLease.get(ticket.lease) ?? [])];
    own.sort((a, b) => Number(a.revision - b.revision));
    workers.set(key, { key, holder, claims: own, profile: workerProfileIn(ticket) });
  }
  return [...workers.values()].sort((a, b) => (a.key < b.key ? -1 : 1));
}

function retryIn(layout: QueueLayout, kv: KeyValue): Retry | undefined {
  try {
    const job = waitingAt(layout, toText(kv.key), kv);
    if (!job || !(job.record.failures > 0)) return undefined;
    const error = shortError(job.record.error);
    return { id: job.id, failures: job.record.failures, error, pattern: patternOf(error) };
  } catch {
    return undefined; // a newer version wrote it
  }
}
