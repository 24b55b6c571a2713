import { isConclaveError } from '../base/errors.js';
import { fromIsoTime } from '../base/runtime.js';
import { contentOf } from '../line/ticket-value.js';
import type { KeyValue } from '../store/model/results.js';
import type { StandingCircle } from './wait-cycles.js';
import { holderOf, sinceOf, type Standing } from './lines.js';
import type { Orphaned } from './orphans.js';
import type { QueueCounts } from './queue-counts.js';
import type { GateView, GroupView, Problem, StoreView, Thing } from './views.js';

const minuteMs = 60_000;
/** For so long a lock may be waited for, and a gate be closed, before anybody is told. */
const patienceMs = minuteMs;
/** A queue that is worked on may have jobs that wait for so long. */
const longWaitMs = 5 * minuteMs;
/** Processes come and go, and hand over: what lasts no longer is no problem. */
const changeMs = 15_000;
/** What etcd is limited to unless it was told otherwise. */
const defaultQuotaBytes = 2 * 2 ** 30;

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
  const about: Thing = { namespace, kind, name };
  const behind = waiters.length > 1 ? `, with ${(waiters.length - 1).toLocaleString('en')} more behind` : '';
  const wait = `${nameOf(first)} has waited ${ageText(ageMs)} for ${name}${behind}`;
  const [holder] = holders;
  if (!holder)
    return warning(
      ageMs,
      about,
      `${wait}, and nobody holds it`,
      'See what the first one waits for: it may want more permits than there are.',
    );
  const others = holders.length > 1 ? ` and ${holders.length - 1} more` : '';
  const heldSince = contentOf(holder)?.heldSince;
  const by = `held by ${nameOf(holder)}${others}`;
  const held = heldSince === undefined ? `is ${by}` : `has been ${by} for ${ageText(now - heldSince)}`;
  if (holder.lease === 0n)
    return critical(
      ageMs,
      about,
      `${wait}; it ${held}, by a key without a lease: it never ends by itself`,
      'If nobody works under it, take it away.',
    );
  return warning(
    ageMs,
    about,
    `${wait}; it ${held}`,
    `See what ${nameOf(holder)} is doing. If it can stop, ask for the lock; if it hangs, end it or take the lock away.`,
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
    `${links.length} processes have waited for each other for ${ageText(ageMs)}: ${steps.join('; ')}`,
    'If none goes on, end one or take its lock away. To prevent it, take locks in one order, or all at once.',
  );
}

export function problemOfQueue(queue: QueueCounts, now: number): Judged | undefined {
  const { namespace, name, jobs, paused, workers, keepers, oldestSince, due, idleMs, schedules } = queue;
  const { claims, oldestEnqueuedAt = now } = queue;
  const about: Thing = { namespace, kind: 'queue', name };
  const waiting = jobs.ready + jobs.grouped;
  const waits = `${count(waiting, 'job')} ${waiting === 1 ? 'waits' : 'wait'}`;
  const oldestMs = oldestSince === undefined ? 0 : now - oldestSince;
  if (paused && waiting > 0) {
    const since = sinceOf(paused);
    const text = `${name} was paused by ${nameOf(paused)}${agoText(since, now)}; ${waits}`;
    return critical(
      since === undefined ? 0 : now - since,
      about,
      text,
      'Resume the queue when what it was paused for is done.',
    );
  }
  const isDeserted = claims === 0 && workers === 0 && !paused && (keepers === 0 || idleMs >= changeMs);
  const startWorkers = 'Start the workers of this queue, or see why they have ended.';
  if (isDeserted && jobs.ready > 0 && now - oldestEnqueuedAt >= changeMs) {
    const first = oldestMs < changeMs ? '' : `, the first for ${ageText(oldestMs)}`;
    return critical(oldestMs, about, `${waits} in ${name}${first}, and no worker is there`, startWorkers);
  }
  if (isDeserted && jobs.running > 0)
    return critical(
      0,
      about,
      `${name} has lost its workers in the middle of ${count(jobs.running, 'job')}`,
      startWorkers,
    );
  const lateMs = due === undefined ? 0 : now - due;
  if (keepers === 0 && lateMs >= patienceMs)
    return critical(
      lateMs,
      about,
      `a job of ${name} was due ${ageText(lateMs)} ago, and no process looks after the queue`,
      'Start its workers: one of them sees to jobs whose time has come.',
    );
  if (!paused && jobs.ready > 0 && oldestMs >= longWaitMs)
    return warning(
      oldestMs,
      about,
      `${waits} in ${name}, the first for ${ageText(oldestMs)}, with ${count(jobs.running, 'job')} running`,
      'Start more workers, or see what the running jobs wait for.',
    );
  if (jobs.dead > 0)
    return warning(
      0,
      about,
      `${count(jobs.dead, 'job')} of ${name} failed for good`,
      'See with what errors, mend the cause, then retry or drop them.',
    );
  if (schedules > 0 && keepers === 0)
    return warning(
      0,
      about,
      `${count(schedules, 'schedule')} of ${name} ${schedules === 1 ? 'does' : 'do'} not fire: no process looks after the queue`,
      'Start its workers, or the program that has put the schedules.',
    );
  return undefined;
}

export function problemOfGroup(group: GroupView, { forMs, wasFoundSo }: Orphaned): Judged | undefined {
  const { namespace, name, memberCount, shardCount = 0, orphanShards = [] } = group;
  const about: Thing = { namespace, kind: 'group', name };
  if (forMs < changeMs && !wasFoundSo) return undefined;
  if (memberCount === 0)
    return critical(
      forMs,
      about,
      `nobody is in the group ${name}: its ${count(shardCount, 'shard')} ${shardCount === 1 ? 'is' : 'are'} not worked on`,
      'Start its processes. If the group was given up, delete its plan: see "shards" in the reference of keys.',
    );
  const some = orphanShards.slice(0, 5).join(', ') + (orphanShards.length > 5 ? ' and more' : '');
  const shards = `${count(orphanShards.length, 'shard')} of ${name} (${some}) ${orphanShards.length === 1 ? 'has' : 'have'}`;
  if (forMs < changeMs)
    return warning(
      forMs,
      about,
      `${shards} no owner`,
      'Look again in some seconds: the members may be handing over.',
    );
  return critical(
    forMs,
    about,
    `${shards} had no owner for ${ageText(forMs)}${wasFoundSo ? ' or more' : ''}`,
    'See the errors of its members: work on a shard that throws is begun again only after a pause.',
  );
}

export function problemOfGate(gate: GateView, now: number): Judged | undefined {
  const { namespace, name, closedBy, since } = gate;
  const ageMs = since === undefined ? Infinity : now - fromIsoTime(since);
  if (ageMs < patienceMs) return undefined;
  const who = closedBy ? ` by ${closedBy.name}` : '';
  const text = `the gate ${name} was closed${who}${since === undefined ? '' : ` ${ageText(ageMs)} ago`}`;
  return warning(
    since === undefined ? 0 : ageMs,
    { namespace, kind: 'gate', name },
    text,
    'Open it when what it was closed for is done: all who come to it wait.',
  );
}

export function problemOfUnread({ what, error }: Unread): Judged {
  const why = error instanceof Error ? error.message : 'it is still being read';
  const advice = isConclaveError(error, 'AUTH')
    ? 'Let this user read all of it: see "roles" in the reference of security.'
    : 'It is tried again. If this stays, see whether etcd is overloaded: conclave doctor.';
  return warning(Infinity, undefined, `${what} is not shown in full: ${why}`, advice);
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
        `etcd does not answer at ${endpoints.join(', ')}${awayMs < changeMs ? '' : `, and has not for ${ageText(awayMs)}`}`,
        'See whether a majority of its members runs, and the network between. What is shown is as it was before.',
      ),
    );
  }
  for (const alarm of alarms)
    problems.push(
      alarm === 'nospace'
        ? critical(
            Infinity,
            undefined,
            'etcd has no space left: nobody gets a lock, and no job is taken or put',
            'Compact, defragment each member, then disarm the alarm: see "space" in the reference of operations.',
          )
        : critical(
            Infinity,
            undefined,
            `etcd has raised the alarm ${alarm}`,
            'See its log, and restore the member that is damaged.',
          ),
    );
  for (const { name, error } of members)
    if (error !== undefined && isAnswering)
      problems.push(
        warning(
          Infinity,
          undefined,
          `the member ${name} of etcd is unwell: ${error}`,
          'Bring it back: with one more down, everything may stand still.',
        ),
      );
  const largest = Math.max(0, ...members.map(({ databaseBytes = 0 }) => databaseBytes));
  if (largest > defaultQuotaBytes * 0.8 && alarms.length === 0)
    problems.push(
      warning(
        0,
        undefined,
        `the database of etcd takes ${(largest / 2 ** 30).toFixed(1)} GiB; its limit is 2 GiB if nobody has set it`,
        'Compact and defragment, or see that --quota-backend-bytes is far larger.',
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

function critical(ageMs: number, about: Thing | undefined, text: string, advice: string): Judged {
  return { ageMs, problem: { severity: 'critical', ...(about && { about }), text, advice } };
}

function warning(ageMs: number, about: Thing | undefined, text: string, advice: string): Judged {
  return { ageMs, problem: { severity: 'warning', ...(about && { about }), text, advice } };
}

function nameOf(ticket: KeyValue): string {
  return holderOf(ticket)?.name ?? (contentOf(ticket) ? 'somebody' : 'another program');
}

function count(number: number, noun: string): string {
  return `${number.toLocaleString('en')} ${noun}${number === 1 ? '' : 's'}`;
}

function agoText(since: number | undefined, now: number): string {
  return since === undefined ? '' : ` ${ageText(now - since)} ago`;
}

/** By the largest unit, so that a text does not change each second. */
function ageText(ms: number): string {
  const units = [
    ['d', 86_400_000],
    ['h', 3_600_000],
    ['m', minuteMs],
  ] as const;
  if (ms < 10_000) return 'a moment';
  const unit = units.find(([, size]) => ms >= size);
  return unit ? `${Math.floor(ms / unit[1])} ${unit[0]}` : `${Math.floor(ms / 10_000) * 10} s`;
}
