import { type Holder, processKey } from '../../../core/session/holder.js';
import type { WaitingLocation } from '../../model/location.js';
import type { WorkerProfile } from '../../model/worker-profile.js';
import { patternOf, shortError } from './error-groups.js';

/** Further running jobs are only counted. */
export const maxClaims = 1_000;
/** The number of tickets that are listed of each kind, and of long-running jobs that are checked. */
export const maxTickets = 100;
/** The number of delayed jobs whose attempt history is read. */
export const maxRetries = 20;
/** Younger jobs cannot count as stalled, so their steps do not matter. */
export const minStepCheckAgeMs = 30_000;

/** A running job whose worker is alive. */
export interface Claim {
  readonly id: string;
  readonly lease: bigint;
  readonly revision: bigint;
  /** Known only for the oldest `maxTickets` claims. Times are wall-clock milliseconds. */
  readonly details?: {
    readonly holder: Holder;
    /** The start of the attempt. */
    readonly since: number;
    /** The time of the claim, or of the latest progress report or step. */
    readonly activeAt: number;
  };
}

/** A process that works on the queue. */
export interface Worker {
  /** Identifies the process. */
  readonly key: string;
  readonly holder: Holder | undefined;
  /** Oldest first. */
  readonly claims: readonly Claim[];
  /** Undefined if it has reported none. */
  readonly profile: WorkerProfile | undefined;
  /** The revision at which the profile was written. */
  readonly revision: bigint;
}

/** A job that is waiting for another attempt. */
export interface Retry {
  readonly id: string;
  readonly group: string | undefined;
  readonly failures: number;
  readonly error: string;
  readonly pattern: string;
}

/** A job that its handler has postponed. */
export interface Postponed {
  readonly id: string;
  readonly group: string | undefined;
  /** Infinity if it waits for a fixed time. */
  readonly delayMs: number;
}

/** What the workers of a queue are doing, at one revision. */
export interface WorkerActivity {
  readonly runningCount: number;
  readonly claimCount: number;
  /** Oldest first. */
  readonly claims: readonly Claim[];
  readonly workers: readonly Worker[];
  /** The number of jobs that the workers hold or ask for. It may be 0 if the queue has no concurrency limit. */
  readonly demand: number;
  /** The queue's rate keeps a worker from starting a job. */
  readonly isRateExhausted: boolean;
  /** The failed jobs among the first delayed jobs. `isSample` means that there are more delayed jobs. */
  readonly retries: { readonly jobs: readonly Retry[]; readonly isSample: boolean };
  /** The postponed jobs among the first delayed jobs. */
  readonly postponed: readonly Postponed[];
}

/** Joins the sessions of each process. @param sessions the latest to write comes last */
export function workersOf(
  sessions: readonly (Omit<Worker, 'key' | 'claims'> & { readonly lease: bigint })[],
  claims: readonly Claim[],
): readonly Worker[] {
  const processes = new Map<bigint, string>();
  const workers = new Map<string, Worker & { readonly claims: Claim[] }>();
  for (const { lease, ...session } of sessions) {
    const key = session.holder ? processKey(session.holder) : String(lease);
    processes.set(lease, key);
    workers.set(key, { key, ...session, claims: [] });
  }
  for (const claim of claims) workers.get(processes.get(claim.lease) ?? '')?.claims.push(claim);
  return [...workers.values()].sort((a, b) => (a.key < b.key ? -1 : 1));
}

export interface DelayedJob extends Pick<WaitingLocation, 'id' | 'record'> {
  readonly routing: { readonly group?: string | undefined };
}

/** Describes the first delayed jobs. @param isSample there are more */
export function delayedActivity(
  jobs: readonly DelayedJob[],
  isSample: boolean,
): Pick<WorkerActivity, 'retries' | 'postponed'> {
  return { postponed: jobs.flatMap(postponedIn), retries: { jobs: jobs.flatMap(retryIn), isSample } };
}

function retryIn({ id, record, routing: { group } }: DelayedJob): readonly Retry[] {
  if (!(record.failures > 0) || record.because === 'returned') return [];
  const error = shortError(record.error);
  return [{ id, group, failures: record.failures, error, pattern: patternOf(error) }];
}

function postponedIn({ id, record, routing: { group } }: DelayedJob): readonly Postponed[] {
  const isPostponed = record.because === 'returned' || record.because === 'unknown type';
  return isPostponed ? [{ id, group, delayMs: record.delay?.ms ?? Infinity }] : [];
}
