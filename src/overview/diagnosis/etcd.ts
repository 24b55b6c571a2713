import { isConclaveError } from '../../base/errors.js';
import { counted, durationText, plural } from '../../base/format.js';
import { fullest, isNearQuota, quotaAdvice, usageText } from '../../base/quota.js';
import { fromIsoTime } from '../../base/runtime.js';
import { contentOf } from '../../line/ticket-value.js';
import type { KeyValue } from '../../store/model/results.js';
import type { StandingCircle } from './wait-cycles.js';
import { holderOf, sinceOf, type Standing } from '../resources/lines.js';
import type { Orphaned } from './unowned-shards.js';
import type { QueueCounts } from '../queues/observed-queue.js';
import type { GateView, GroupView, Problem, StoreView, ResourceId } from '../views.js';

const minuteMs = 60_000;
/** For so long a lock may be waited for, and a gate be closed, before anybody is told. */
const patienceMs = minuteMs;
/** A queue that is worked on may have jobs that wait for so long. */
const longWaitMs = 5 * minuteMs;
/** Processes come and go, and hand over: what lasts no longer is no problem. */
const changeMs = 15_000;

export interface Judged {
  readonly problem: Problem;
  /** For how long it has been so: of two that are as severe, the older one comes first. */
  readonly ageMs: number;
}

/** A part of the store that is not shown as it is. */
export interface Unread {
  readonly what: string;
  /** Undefined while it is being read. */
  readonly error: unknown;
}

/** All functions here are pure. `now` is the wall clock. */
export function problemOfLine(line: Standing, now: number): Judged | undefined {
  const { namespace, kind, name, holders, waiters } = line;
  if (kind === 'election') return undefined; // whoever stands by waits for months, and is to
  const [first] = waiters;
  const ageMs = first ? now - (sinceOf(first) ?? now) : 0;
  if (!first || ageMs < patienceMs) return undefined;
  const about: ResourceId = { namespace, kind, name };
  const behind = waiters.length > 1 ? ` (${counted(waiters.length - 1, 'more waiter')})` : '';
  const wait = `${nameOf(first)} has been waiting ${ageText(ageMs)} for ${name}${behind}`;
  const [holder] = holders;
  if (!holder)
    return warning(
      ageMs,
      about,
      `${wait}, which has no holder`,
      'Check the first waiter. It may be requesting more permits than the limit.',
    );
  const others = holders.length > 1 ? ` and ${holders.length - 1} more` : '';
  const heldSince = contentOf(holder)?.heldSince;
  const by = `held by ${nameOf(holder)}${others}`;
  const held = heldSince === undefined ? by : `${by} for ${ageText(now - heldSince)}`;
  if (holder.lease === 0n)
    return critical(
      ageMs,
      about,
      `${wait}, ${held}. The holder's key has no lease and will never expire`,
      'If no process is using the lock, force-release it.',
    );
  return warning(
    ageMs,
    about,
    `${wait}, ${held}`,
    `Check what ${nameOf(holder)} is doing. If it can stop, request a release. If it hangs, terminate it or force-release the lock.`,
  );
}

/** No proof of a deadlock: in each process one task may hold while another waits. The longer it stands, the likelier. */
export function problemOfCircle({ links, ageMs }: StandingCircle): Judged {
  const steps = links.map(({ holder, lease, thing }, i) => {
    const wanted = links[(i + 1) % links.length]?.thing ?? thing;
    return `${holder?.name ?? lease} holds ${thing.name} and waits for ${wanted.name}`;
  });
  return (ageMs < patienceMs ? warning : critical)(
    ageMs,
    links[0]?.thing,
    `possible deadlock: ${links.length} processes have been waiting for each other for ${ageText(ageMs)} (${steps.join('; ')})`,
    'If none makes progress, terminate one or force-release its lock. To prevent this, acquire locks in a fixed order or use multiLock().',
  );
}

export function problemOfQueue(queue: QueueCounts, now: number): Judged | undefined {
  const { namespace, name, jobs, paused, workers, keepers, oldestSince, due, idleMs, schedules } = queue;
  const { claims, oldestEnqueuedAt = now } = queue;
  const about: ResourceId = { namespace, kind: 'queue', name };
  const waiting = jobs.ready + jobs.grouped;
  const waits = counted(waiting, 'waiting job');
  const oldestMs = oldestSince === undefined ? 0 : now - oldestSince;
  if (paused && waiting > 0) {
    const since = sinceOf(paused);
    const text = `queue ${name} was paused by ${nameOf(paused)}${agoText(since, now)} and has ${waits}`;
    return critical(
      since === undefined ? 0 : now - since,
      about,
      text,
      'Resume the queue once the pause is no longer needed.',
    );
  }
  const isDeserted = claims === 0 && workers === 0 && !paused && (keepers === 0 || idleMs >= changeMs);
  const startWorkers = 'Start workers for this queue, or find out why they stopped.';
  if (isDeserted && jobs.ready > 0 && now - oldestEnqueuedAt >= changeMs) {
    const first = oldestMs < changeMs ? '' : ` (oldest: ${ageText(oldestMs)})`;
    return critical(oldestMs, about, `queue ${name} has ${waits}${first} and no workers`, startWorkers);
  }
  if (isDeserted && jobs.running > 0)
    return critical(
      0,
      about,
      `queue ${name} lost its workers with ${counted(jobs.running, 'job')} in progress`,
      startWorkers,
    );
  const lateMs = due === undefined ? 0 : now - due;
  if (keepers === 0 && lateMs >= patienceMs)
    return critical(
      lateMs,
      about,
      `queue ${name} has a delayed job that is ${ageText(lateMs)} overdue, and no process is running its maintenance`,
      'Start a worker. Workers promote delayed jobs when they are due.',
    );
  if (!paused && jobs.ready > 0 && oldestMs >= longWaitMs)
    return warning(
      oldestMs,
      about,
      `queue ${name} has ${waits} (oldest: ${ageText(oldestMs)}) and ${counted(jobs.running, 'running job')}`,
      'Start more workers, or check whether the running jobs are blocked.',
    );
  if (jobs.dead > 0)
    return warning(
      0,
      about,
      `${counted(jobs.dead, 'dead-letter job')} in queue ${name}`,
      'Check the errors and fix the cause, then retry or drop the jobs.',
    );
  if (schedules > 0 && keepers === 0)
    return warning(
      0,
      about,
      `${counted(schedules, 'schedule')} of queue ${name} ${plural(schedules, 'is', 'are')} not firing, because no process is running queue maintenance`,
      'Start a worker, or the application that created the schedules.',
    );
  return undefined;
}

export function problemOfGroup(group: GroupView, { forMs, wasFoundSo }: Orphaned): Judged | undefined {
  const { namespace, name, memberCount, shardCount = 0, orphanShards = [] } = group;
  const about: ResourceId = { namespace, kind: 'group', name };
  if (forMs < changeMs && !wasFoundSo) return undefined;
  if (memberCount === 0)
    return critical(
      forMs,
      about,
      `group ${name} has no members, so its ${counted(shardCount, 'shard')} ${plural(shardCount, 'is', 'are')} not being processed`,
      'Start the members. If the group is no longer used, delete its shard plan (see "shards" in docs/reference/keys.md).',
    );
  const some = orphanShards.slice(0, 5).join(', ') + (orphanShards.length > 5 ? ' and more' : '');
  const shards = `${counted(orphanShards.length, 'shard')} of group ${name} (${some}) ${plural(orphanShards.length, 'has', 'have')}`;
  if (forMs < changeMs)
    return warning(
      forMs,
      about,
      `${shards} no owner`,
      'Check again in a few seconds. The members may be rebalancing.',
    );
  return critical(
    forMs,
    about,
    `${shards} had no owner for ${wasFoundSo ? 'at least ' : ''}${ageText(forMs)}`,
    'Check the members for errors. A shard handler that throws is restarted only after a backoff.',
  );
}

export function problemOfGate(gate: GateView, now: number): Judged | undefined {
  const { namespace, name, closedBy, since } = gate;
  const ageMs = since === undefined ? Infinity : now - fromIsoTime(since);
  if (ageMs < patienceMs) return undefined;
  const who = closedBy ? ` by ${closedBy.name}` : '';
  const text = `gate ${name} was closed${who}${since === undefined ? '' : ` ${ageText(ageMs)} ago`}`;
  return warning(
    since === undefined ? 0 : ageMs,
    { namespace, kind: 'gate', name },
    text,
    'Open the gate when it is safe to do so. Until then, every process that reaches it waits.',
  );
}

export function problemOfUnread({ what, error }: Unread): Judged {
  const why = error instanceof Error ? error.message : 'still loading';
  const advice = isConclaveError(error, 'AUTH')
    ? 'Grant this user read access to the whole namespace (see docs/operations/security.md).'
    : 'Conclave keeps retrying. If this persists, run conclave doctor to check whether etcd is overloaded.';
  return warning(Infinity, undefined, `${what} is only partially shown: ${why}`, advice);
}

export function problemsOfStore(
  { isAnswering, asOf, endpoints, members, alarms }: StoreView,
  now: number,
): readonly Judged[] {
  const problems: Judged[] = [];
  if (!isAnswering) {
    const awayMs = now - fromIsoTime(asOf);
    problems.push(
      critical(
        Infinity,
        undefined,
        `etcd at ${endpoints.join(', ')} ${awayMs < changeMs ? 'is unreachable' : `has been unreachable for ${ageText(awayMs)}`}`,
        'Check the network, and that a majority of the members is running. The data shown is the last known state.',
      ),
    );
  }
  for (const alarm of alarms)
    problems.push(
      alarm === 'nospace'
        ? critical(
            Infinity,
            undefined,
            'etcd is over quota (NOSPACE): locks cannot be acquired, and jobs cannot be enqueued or claimed',
            'Compact, defragment each member, then disarm the alarm (see "etcd is over quota" in docs/operations/runbooks.md).',
          )
        : critical(
            Infinity,
            undefined,
            `etcd has an active alarm: ${alarm}`,
            'Check the etcd logs and restore the corrupted member.',
          ),
    );
  for (const { name, error } of members)
    if (error !== undefined && isAnswering)
      problems.push(
        warning(
          Infinity,
          undefined,
          `etcd member ${name} is unhealthy: ${error}`,
          'Restore this member. If another one fails, the cluster may lose quorum.',
        ),
      );
  const usage = fullest(
    members.map(({ databaseBytes = 0, quotaBytes }) => ({ sizeBytes: databaseBytes, quotaBytes })),
  );
  if (usage && isNearQuota(usage) && alarms.length === 0)
    problems.push(
      warning(
        0,
        undefined,
        `the etcd database size is ${usageText(usage)}`,
        `Before it is full, ${quotaAdvice}.`,
      ),
    );
  return problems;
}

/** The most urgent first. */
export function inOrderOfUrgency(problems: readonly Judged[]): readonly Problem[] {
  const rank = ({ severity }: Problem): number => (severity === 'critical' ? 0 : 1);
  return [...problems]
    .sort((a, b) => rank(a.problem) - rank(b.problem) || (a.ageMs === b.ageMs ? 0 : b.ageMs - a.ageMs))
    .map(({ problem }) => problem);
}

function critical(ageMs: number, about: ResourceId | undefined, text: string, advice: string): Judged {
  return { ageMs, problem: { severity: 'critical', ...(about && { about }), text, advice } };
}

function warning(ageMs: number, about: ResourceId | undefined, text: string, advice: string): Judged {
  return { ageMs, problem: { severity: 'warning', ...(about && { about }), text, advice } };
}

function nameOf(ticket: KeyValue): string {
  return holderOf(ticket)?.name ?? (contentOf(ticket) ? 'an unnamed process' : 'another program');
}

function agoText(since: number | undefined, now: number): string {
  return since === undefined ? '' : ` ${ageText(now - since)} ago`;
}

/** Formats an age coarsely, so that the text of a problem does not change every second. */
function ageText(ms: number): string {
  return ms < 10_000 ? 'a few seconds' : durationText(ms - (ms % 10_000), 1);
}
