/** The bounds of "Progress" in docs/reference/guarantees.md, and of "Queue recovery times" in failures.md. */
import type { Rate } from '../limits/stored-limits.js';

/** A time in which a process does no work. It keeps its jobs for as long as its session lasts. */
export type Absence = 'stall' | 'stall with thread' | 'denial';
export type Disturbance = 'failed request' | 'unanswered request' | 'crash' | 'outage' | Absence;

export interface Timing {
  readonly roundTripMs: number;
  readonly ttlMs: number;
}

/** How long a job may wait for a free worker if nothing fails. */
export function boundMs({ roundTripMs }: Timing): number {
  return 20 * roundTripMs + 50;
}

/** The longest backoff between two attempts to reach etcd. */
export const reconnectMs = 1_000;

/** How long after the end of a disturbance, and after the start of an absence, the usual bound applies again. */
export function recoveryMs(disturbance: Disturbance, { ttlMs }: Timing): number {
  const retryMs = 500;
  const requestTimeoutMs = 5_000;
  /** etcd checks for expired leases at this interval. */
  const leaseScanMs = 500;
  /** Maintenance fills a group's slot this long after a process that should have done so. */
  const groupCheckMs = 3_000;
  switch (disturbance) {
    case 'failed request':
      return retryMs;
    case 'unanswered request':
      return requestTimeoutMs + retryMs;
    case 'crash':
    case 'stall':
    case 'stall with thread':
    case 'denial':
      return Math.max(ttlMs + leaseScanMs, groupCheckMs);
    case 'outage':
      return ttlMs + leaseScanMs + reconnectMs;
  }
}

/** How long idle workers wait for an absent one that is ahead of them: up to two checks. */
export const idleStallMs = 500;

/** How long a worker may keep a job that it has claimed in advance. */
export const prefetchMs = 250;
export const batchSurplusMs = 100;

/** How long a suspect may wait for its turn. */
export const suspectMs = 600_000;
/** How long a running suspect may keep its process from starting other jobs of the queue. */
export const isolationMs = 60_000;

/** The state of a rate ticket's process: `closed` with a live session, or `exited` in any other way, or absent. */
export type TokenOwner = 'running' | 'closed' | 'exited';

/** How late the tokens of a rate limit may return. */
export function lateTokensMs(rate: Rate | undefined, owner: TokenOwner): number {
  if (!rate) return 0;
  const { perMs } = rate;
  return { running: perMs / 5, closed: perMs + 500, exited: 1.5 * perMs + 500 }[owner];
}

/** Counts a rate as reached while less than a fifth of it is free, because a worker may wait for a whole block. */
export function withWholeBlocks({ max, perMs }: Rate): Rate {
  return { max: max - Math.ceil(max / 5) + 1, perMs };
}

/** How late its lease ends a timed pause that the limit keeper has not seen in time. */
export const pauseLeaseMs = 2_500;
