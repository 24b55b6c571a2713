import { numberOf, textOf } from '../facts.js';
import { describe, isInProgress, type JobHistory } from '../jobs/job-history.js';
import type { Transition } from '../jobs/timeline.js';
import type { Change, Operation, Violation } from '../record.js';
import type { Clocks } from './clocks.js';
import { describeScope, type Pause, type Scope, type StoredLimits } from './stored-limits.js';

/** The clock skew that the limit keeper does not correct. */
const toleranceMs = 1_000;

/** Checks that pauses are stored as requested, atomically with a postponement, and never shortened or ended early. */
export function checkPauses(history: JobHistory, limits: StoredLimits, clocks: Clocks): Violation[] {
  const requests = [
    ...history.calls('pause'),
    ...history.calls('postpone').filter(({ input }) => 'until' in input),
  ];
  const requestsFor = (scope: Scope, { until }: Pause): Operation[] =>
    requests.filter((call) => scopeOf(call) === scope && untilOf(call) === until);
  const settlementOf = ({ input }: Operation): Transition | undefined =>
    history
      .transitionsOf(textOf(input, 'id'))
      .find(({ before, after }) => before.token === input['token'] && after.state !== 'running');

  const mayEnd = (scope: Scope, pause: Pause, at: number): boolean => {
    if (history.calls('resume').some((call) => scopeOf(call) === scope && isInProgress(call, at)))
      return true;
    // A timed pause is on a lease.
    if (pause.until < Infinity && history.faults.mayHaveRevoked({ from: at, to: at })) return true;
    const isTooShort = ({ invokedAt, input }: Operation): boolean =>
      clocks.elapsed(invokedAt, at) < numberOf(input, 'forMs') - toleranceMs;
    if (clocks.latestWall(at) < pause.until) return false;
    return clocks.mayBeInherited(pause.at, at) || !requestsFor(scope, pause).every(isTooShort);
  };

  const problemOf = (scope: Scope, { revision, at }: Change): string | false => {
    const [before, after] = [limits.at(scope, revision - 1).pause, limits.at(scope, revision).pause];
    if (!after) return before !== undefined && !mayEnd(scope, before, at) && 'ended early';
    if (before && after.until < before.until) return 'was shortened';
    const isCause = (call: Operation): boolean =>
      call.call === 'pause' ? isInProgress(call, at) : settlementOf(call)?.revision === revision;
    return !requestsFor(scope, after).some(isCause) && 'was stored without its call or its postponement';
  };

  /** A pause whose time has passed need not be stored. */
  const isMissing = (call: Operation): boolean => {
    const covers = (revision: number): boolean =>
      (limits.at(scopeOf(call), revision).pause?.until ?? 0) >= untilOf(call);
    if (call.call === 'postpone') {
      const settled = settlementOf(call);
      if (settled?.after.state !== 'delayed' || settled.after.record.because !== 'returned') return false;
      const isCovered = covers(settled.revision) || covers(settled.revision - 1);
      return !isCovered && clocks.latestWall(settled.at) < untilOf(call);
    }
    if (call.outcome !== 'ok' || clocks.latestWall(call.returnedAt) >= untilOf(call)) return false;
    const changes = limits.pauseChanges(scopeOf(call)).filter(({ at }) => at <= call.returnedAt);
    return !changes.some(
      ({ revision }, i) => (changes[i + 1]?.at ?? Infinity) > call.invokedAt && covers(revision),
    );
  };

  /** In format 2, the transaction of a settlement usually claims the worker's next job. */
  const claimsBeside = (call: Operation): Transition[] => {
    const { revision = 0 } =
      (history.timeline.isListed && call.call === 'postpone' && settlementOf(call)) || {};
    const scope = scopeOf(call);
    if (limits.at(scope, revision).pause?.until !== untilOf(call)) return [];
    return history.timeline.transitions.filter(
      ({ after }) =>
        after.token === revision && (scope === undefined || scope === after.content?.options.group),
    );
  };

  const problems = limits.scopes.flatMap((scope) =>
    limits.pauseChanges(scope).flatMap((change) => {
      const problem = problemOf(scope, change);
      return problem
        ? [`the pause of ${describeScope(scope)} ${problem} at revision ${change.revision}`]
        : [];
    }),
  );
  const missing = requests.filter(isMissing).map(({ id, call }) => `${id} (${call}) stored no pause`);
  const beside = requests
    .flatMap(claimsBeside)
    .map((claim) => `${describe(claim)} was claimed beside a postponement`);
  return [...problems, ...missing, ...beside].map((what) => ({ rule: 'pause', what }));
}

function scopeOf({ input }: Operation): Scope {
  return textOf(input, 'group') || undefined;
}

function untilOf({ input }: Operation): number {
  return 'until' in input ? Math.ceil(numberOf(input, 'until')) : Infinity;
}
