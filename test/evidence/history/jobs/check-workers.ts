import { numberOf, textOf } from '../facts.js';
import { latencyOf } from '../injected-faults.js';
import { controlIn } from '../limits/stored-limits.js';
import type { Facts, Note, Violation } from '../record.js';
import { mayBeRevoked } from '../revoked-tokens.js';
import { describe, type JobHistory } from './job-history.js';
import { absent, isUnfinished, type Snapshot } from './snapshot.js';
import type { Transition } from './timeline.js';

/** The tolerance for events at the same virtual time. */
const toleranceMs = 1;
/** A worker may need this many messages to learn of a change, because it may have to read and watch first. */
const noticeMessages = 8;
/** How long a prefetched job may wait for its handler, on a clock up to 10% slow. */
const prefetchedMs = 250 / 0.9;

/** Checks that each handler runs under a claim of its own, and gets the value as it was enqueued. */
export function checkDeliveries(history: JobHistory): Violation[] {
  const seen = new Set<Transition>();
  return history.notes('started').flatMap((start) => {
    const claim = claimOf(history, start);
    if (!claim || seen.has(claim))
      return [{ rule: 'exclusive', what: `a handler has no claim of its own: ${JSON.stringify(start)}` }];
    seen.add(claim);
    const enqueued = history.arrivalsOf(textOf(start.facts, 'tag'))[0]?.after;
    const isAsEnqueued = [enqueued?.content, enqueued?.nextRun].some(
      (c) => c?.fingerprint === start.facts['value'],
    );
    if (isAsEnqueued && claim.after.content?.fingerprint === start.facts['value']) return [];
    return [{ rule: 'value', what: `${describe(claim)} was delivered as ${textOf(start.facts, 'value')}` }];
  });
}

/** Checks that a step returns a result of the job's own value, and does not run again once it has resolved. */
export function checkSteps(history: JobHistory): Violation[] {
  const steps = history.notes('step').map(({ facts }) => facts);
  return steps.flatMap((step) => {
    const isEarlier = (other: Facts): boolean =>
      other['tag'] === step['tag'] &&
      other['name'] === step['name'] &&
      numberOf(other, 'token') < numberOf(step, 'token');
    const what = JSON.stringify(step);
    if (step['computedFrom'] !== step['tag'])
      return [{ rule: 'value', what: `a step of another value was reused: ${what}` }];
    return step['hasRun'] && steps.some(isEarlier)
      ? [{ rule: 'value', what: `a resolved step ran again: ${what}` }]
      : [];
  });
}

/** Checks that an ack resolves only if it was applied, and that its next job is stored atomically, unless its id is taken. */
export function checkAcks(history: JobHistory): Violation[] {
  return history.calls('ack').flatMap(({ id, input, outcome, error }) => {
    const applied = history
      .transitionsOf(textOf(input, 'id'))
      .find(
        ({ before, after }) =>
          before.token === input['token'] && ['completed', 'absent'].includes(after.state),
      );
    const next = history.arrivalsOf(textOf(input, 'next')).map(({ revision }) => revision);
    const isTaken = (): boolean => {
      const past = history.transitionsOf(textOf(input, 'nextId'));
      const latest = (end: number): Snapshot =>
        past.findLast(({ revision }) => revision < end)?.after ?? absent;
      const revision = applied?.revision ?? 0;
      return [latest(revision), latest(revision + 1)].some(
        (job) =>
          isUnfinished(job) || job.nextRun !== undefined || (!input['reusesId'] && job.state !== 'absent'),
      );
    };
    const isAtomic = next.join() === `${applied?.revision ?? ''}` || (next.length === 0 && isTaken());
    const problems = [
      outcome === 'ok' && !applied && 'resolved, but was not applied',
      error === 'HOLD_LOST' && applied && 'reported a lost claim, but was applied',
      'next' in input && !isAtomic && 'was not atomic with its next job',
    ];
    return problems
      .filter(Boolean)
      .map((what) => ({ rule: 'ack', what: `${id} ${JSON.stringify(input)} ${what as string}` }));
  });
}

/**
 * Checks that no job is claimed while the queue is paused, and that no handler starts after its job expired.
 * No handler may start after a pause, cancel or clear either, once its process must have learned of it.
 * `clear` does not remove a prefetched job, which must start soon instead.
 * Neither a pause nor a clear stops the jobs of a batch that is filling.
 */
export function checkStarts(history: JobHistory): Violation[] {
  const pauses = history.changes.filter(
    ({ key }) => key.startsWith(history.prefix) && controlIn(key.slice(history.prefix.length)) === 'paused',
  );
  const isPaused = (at: number): boolean => pauses.findLast((change) => change.at < at)?.type === 'put';
  return history.notes('started').flatMap((start) => {
    const claim = claimOf(history, start);
    if (!claim) return [];
    const delays = history.faults.delaying({ from: claim.at, to: start.at }, start.client);
    const noticeMs = toleranceMs + noticeMessages * latencyOf(delays);
    const justBefore = start.at - noticeMs;
    const lacksEventSince = history.faults.lacksEventSince({ from: justBefore, to: start.at }, start.client);
    // The process has learned of every change before this time.
    const knownUntil = Math.min(start.at, lacksEventSince) - noticeMs;
    const isLate = claim.at < knownUntil;
    const isStoppable = isLate && !start.facts['isBatched'];
    const job = history.transitionsOf(claim.id).findLast(({ at }) => at < knownUntil)?.after;
    const isPrefetching = 'prefetch' in start.facts;
    const hasPauseChanged = pauses.some(({ at }) => knownUntil <= at && at < start.at);
    const blockers = {
      pause: isPaused(claim.at) || (isStoppable && isPaused(knownUntil) && !hasPauseChanged),
      expiry: numberOf(start.facts, 'wallNow') > (claim.after.content?.options.expiresAt ?? Infinity),
      cancel: isLate && job?.isCancelRequested,
      clear:
        isStoppable &&
        !isPrefetching &&
        history.calls('clear').some((c) => claim.at < c.invokedAt && c.returnedAt < knownUntil),
      'a long wait': isPrefetching && claim.at < justBefore - prefetchedMs,
    };
    return Object.entries(blockers)
      .filter(([, isPresent]) => isPresent)
      .map(([name]) => ({
        rule: 'start',
        what: `the handler of ${describe(claim)} started despite ${name}`,
      }));
  });
}

/** Checks that rate-limited handlers start at most `max` times per `perMs`, on clocks up to 10% fast. */
export function checkRate(
  history: JobHistory,
  { max, perMs }: { readonly max: number; readonly perMs: number },
): Violation[] {
  const starts = history.notes('started').filter(({ facts }) => facts['hasRate']);
  const countsAt = (now: number, { client, at }: Note): boolean =>
    at <= now &&
    now - at < perMs / 1.1 - toleranceMs &&
    !mayBeRevoked(history.faults, { client, at, perMs }, now);
  return starts
    .filter(({ at }) => starts.filter((start) => countsAt(at, start)).length > max)
    .map(({ at }) => ({
      rule: 'start',
      what: `more than ${max} handlers started in the ${perMs} ms before ${at}`,
    }));
}

function claimOf(history: JobHistory, { facts }: Note): Transition | undefined {
  return history
    .transitionsOf(textOf(facts, 'id'))
    .find(({ revision, after }) => revision === facts['token'] && after.token === revision);
}
