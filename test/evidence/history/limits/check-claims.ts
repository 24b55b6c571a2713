import { numberOf, parseFacts } from '../facts.js';
import { describe, type JobHistory } from '../jobs/job-history.js';
import { permitLossesIn } from '../lost-permits.js';
import type { Violation } from '../record.js';
import { mayBeRevoked } from '../revoked-tokens.js';
import { type Claim, type ListedClaim, listedClaimsIn } from './claims.js';
import type { Clocks } from './clocks.js';
import { describeScope, type Limits, type Rate, type Scope, type StoredLimits } from './stored-limits.js';

interface KeyedClaim extends Claim {
  /** The job had expired, so it did not start. */
  readonly isVoid: boolean;
}

/**
 * Checks each claim against the pause and concurrency of its queue and group, and the rate of its group. In format 2,
 * the rate of the queue counts claims too.
 */
export function checkClaims(history: JobHistory, limits: StoredLimits, clocks: Clocks): Violation[] {
  if (history.timeline.isListed) {
    const claims = listedClaimsIn(history);
    const rateOf = (claim: ListedClaim, scope: Scope, rate: Rate | undefined): Rate | undefined =>
      rate ?? (scope === undefined ? claim.workerRate : undefined);
    return checkLimits(
      history,
      { claims, limits, clocks },
      {
        rateOf,
        counts: (start, { scope, rate, claim }) => {
          const isRefundable = !start.started && start.endRevision <= claim.revision;
          const own = [start.revision - 1, start.revision].map((at) =>
            rateOf(start, scope, limits.at(scope, at).rate),
          );
          return (
            !isRefundable && [rate, ...own].every((each) => !hasLeftWindow(clocks, start, each, claim.at))
          );
        },
      },
    );
  }
  /** A start that has left the window of one rate does not return to the longer window of the next. */
  const isForgotten = (start: Claim, now: Claim): boolean =>
    limits
      .overrideChanges(start.group)
      .filter(({ revision }) => start.revision <= revision && revision <= now.revision)
      .some(({ revision, at }) =>
        hasLeftWindow(clocks, start, limits.at(start.group, revision - 1).rate, at),
      );
  return checkLimits(
    history,
    { claims: keyedClaimsIn(history), limits, clocks },
    {
      rateOf: (_claim, scope, rate) => (scope === undefined ? undefined : rate),
      counts: (start, { rate, claim }) =>
        !start.isVoid && !hasLeftWindow(clocks, start, rate, claim.at) && !isForgotten(start, claim),
    },
  );
}

/** How one format counts claims against rates. */
interface Rates<Each extends Claim> {
  /** Returns the rate that a claim has to obey. @param rate the stored rate of the scope, or the common default */
  rateOf(claim: Each, scope: Scope, rate: Rate | undefined): Rate | undefined;
  /** Checks whether a start still counts at a later claim. */
  counts(start: Each, now: { readonly scope: Scope; readonly rate: Rate; readonly claim: Each }): boolean;
}

function hasLeftWindow(clocks: Clocks, start: Claim, rate: Rate | undefined, now: number): boolean {
  return (
    !rate ||
    clocks.elapsed(start.at, now) >= rate.perMs ||
    (clocks.mayBeInherited(start.at, now) && clocks.latestWall(now) >= start.writtenAt + rate.perMs)
  );
}

function checkLimits<Each extends Claim>(
  history: JobHistory,
  {
    claims,
    limits,
    clocks,
  }: { readonly claims: readonly Each[]; readonly limits: StoredLimits; readonly clocks: Clocks },
  rates: Rates<Each>,
): Violation[] {
  const [timeouts, cleanups] = ['timed out', 'cleaned up'].map((what) => history.notes(what));
  /** Checks whether the worker of a timed-out job still has to wait for its handler. */
  const isCleaningUp = ({ id, revision, isSettled }: Claim, now: number): boolean => {
    const [from, to] = [timeouts, cleanups].map((notes) =>
      notes?.find(({ facts }) => facts['id'] === id && facts['token'] === revision),
    );
    if (!isSettled || !from || !to) return false;
    return now < to.at && clocks.elapsed(from.at, now) < numberOf(from.facts, 'drainTimeoutMs');
  };

  const check = (claim: Each, scope: Scope, { pause, concurrency, rate: common }: Limits): Violation[] => {
    const violation = (rule: string, what: string): Violation[] => [
      { rule, what: `${describe(claim)} was claimed although ${describeScope(scope)} ${what}` },
    ];
    if (pause) return violation('pause', 'was paused');
    const past = claims.filter(
      ({ revision, group }) => revision <= claim.revision && (scope ?? group) === group,
    );
    const isRunning = ({ endRevision, permitLostAt }: Claim): boolean =>
      endRevision > claim.revision && (scope !== undefined || permitLostAt > claim.revision);
    const running = past.filter(isRunning);
    if (running.length > concurrency)
      return violation('concurrency', `allowed ${concurrency} of the claims at ${revisionsOf(running)}`);
    const busy = past.filter(
      (each) =>
        isRunning(each) ||
        (isCleaningUp(each, claim.at) && limits.at(scope, each.revision - 1).concurrency < Infinity),
    );
    if (busy.length > concurrency)
      return violation('cleanup', `allowed ${concurrency} of the handlers claimed at ${revisionsOf(busy)}`);
    const rate = rates.rateOf(claim, scope, common);
    if (!rate) return [];
    const starts = past.filter((start) => rates.counts(start, { scope, rate, claim }));
    return starts.length > rate.max
      ? violation('rate', `allowed ${rate.max} of the starts at ${revisionsOf(starts)}`)
      : [];
  };

  // A process sends concurrent requests in one transaction, so a change at the same revision may come first or last.
  return claims.flatMap((claim) =>
    [...new Set([undefined, claim.group])].flatMap((scope) =>
      check(claim, scope, limits.at(scope, claim.revision - 1)).length === 0
        ? []
        : check(claim, scope, limits.at(scope, claim.revision)),
    ),
  );
}

/**
 * Checks the queue's rate in format 1, which counts handlers. A handler whose limits changed after its claim may start under
 * either rate, so it is omitted.
 *
 * @param ofWorkers the `rate` of the workers that have one
 */
export function checkQueueRate(
  history: JobHistory,
  { limits, clocks }: { readonly limits: StoredLimits; readonly clocks: Clocks },
  ofWorkers: Rate,
): Violation[] {
  const changes = limits.overrideChanges(undefined);
  const starts = history.notes('started').flatMap(({ client, at, facts }) => {
    const revision = numberOf(facts, 'token');
    const rate = limits.at(undefined, revision).rate ?? (facts['hasRate'] ? ofWorkers : undefined);
    const isChanged = changes.some((change) => change.revision >= revision && change.at < at);
    return rate && !isChanged ? [{ client, at, revision, ...rate }] : [];
  });
  return starts.flatMap(({ at, max, perMs }, i) => {
    const recent = starts
      .slice(0, i + 1)
      .filter((start) => clocks.elapsed(start.at, at) < Math.min(perMs, start.perMs))
      .filter((start) => !mayBeRevoked(history.faults, start, at));
    const what = `the queue allowed ${max} of the handlers with the claims at ${revisionsOf(recent)}`;
    return recent.length > max ? [{ rule: 'rate', what }] : [];
  });
}

function keyedClaimsIn(history: JobHistory): KeyedClaim[] {
  const { changes, prefix, timeline } = history;
  const under = (start: string): typeof changes =>
    changes.filter(({ key }) => key.startsWith(prefix + start));
  const [active, dead, limits] = [under('active/'), under('dead/'), under('limits/')];
  const lostAt = permitLossesIn(changes, prefix);
  return timeline.transitions
    .filter(({ before, after }) => before.state !== 'running' && after.state === 'running')
    .map((claim) => {
      const { id, revision, after } = claim;
      const group = after.content?.options.group;
      const end = active.find(
        (each) => each.revision > revision && each.type === 'delete' && each.key.includes(`/${after.key}/`),
      );
      const ticket = active.find((each) => each.revision === revision && each.key.includes(`/${after.key}/`));
      const token = limits.find(
        (each) => each.revision === revision && each.key.endsWith(`/${group}/token-${after.record.slot}`),
      );
      const letter = dead.find(
        (each) => each.revision === end?.revision && each.key.endsWith(`/${encodeURIComponent(id)}`),
      );
      return {
        ...claim,
        group,
        permitLostAt: ticket ? lostAt(ticket.lease) : Infinity,
        endRevision: end?.revision ?? Infinity,
        isSettled: history.transitionsOf(id).some((each) => each.revision === end?.revision),
        writtenAt: token ? numberOf(parseFacts(token.value), 'at') : Infinity,
        isVoid: letter !== undefined && parseFacts(letter.value)['reason'] === 'expired',
      };
    });
}

function revisionsOf(events: readonly { readonly revision: number }[]): string {
  return events.map(({ revision }) => revision).join();
}
