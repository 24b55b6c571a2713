import type { FirstSeen } from '../../../base/first-seen.js';
import type { QueueSample, UnreadQueue } from '../../../queue/read/index.js';
import type { GateView, GroupView, WaitCycle } from '../views.js';
import { checkBarrier, checkGate } from './barriers.js';
import type { Finding } from './finding.js';
import { checkLocks } from './locks.js';
import { checkQueues, formatFinding } from './queues.js';
import { checkRateLimiter } from './rate-limiters.js';
import { type Diagnosis, groupFindings } from './root-causes.js';
import { type StalledJob, stalledJobs } from './stalled-jobs.js';
import { checkShards } from './unowned-shards.js';
import { findCycles } from './wait-cycles.js';
import { type Waits, waitsByProcess, type WaitTargets } from './waits.js';

/** The resources of one namespace, or of all. */
export interface Resources extends WaitTargets {
  readonly queues: readonly QueueSample[];
  readonly unreadQueues: readonly UnreadQueue[];
  readonly groups: readonly GroupView[];
  readonly gates: readonly GateView[];
}

/** The problems, and the intermediate results that pages show. */
export interface FullDiagnosis extends Diagnosis {
  readonly cycles: readonly WaitCycle[];
  readonly waits: Waits;
  readonly stalled: readonly StalledJob[];
}

/**
 * Runs all checks, and groups their findings by root cause. Performs no I/O.
 *
 * @param etcd the findings about etcd itself
 */
export function diagnose(
  resources: Resources,
  etcd: readonly Finding[],
  { firstSeen, now }: { readonly firstSeen: FirstSeen; readonly now: number },
): FullDiagnosis {
  const { waitQueues, queues, unreadQueues, barriers, rateLimiters, groups, gates } = resources;
  const cycles = findCycles(waitQueues, now);
  const waits = waitsByProcess(resources);
  const stalled = stalledJobs(queues, waits, now);
  firstSeen.startRound(now);
  const findings = [
    ...etcd,
    ...checkLocks(waitQueues, { cycles, waits, stalled, now }),
    ...checkQueues(queues, stalled, waits),
    ...barriers.map((barrier) => checkBarrier(barrier, firstSeen, now)),
    ...rateLimiters.map((limiter) => checkRateLimiter(limiter, now)),
    ...groups.map((group) => checkShards(group, firstSeen, now)),
    ...gates.map((gate) => checkGate(gate, now)),
    ...unreadQueues.map(formatFinding),
  ].filter((finding) => finding !== undefined);
  return { ...groupFindings(findings), cycles: cycles.map(({ links }) => ({ links })), waits, stalled };
}
