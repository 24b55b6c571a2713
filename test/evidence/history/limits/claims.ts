import { parseFacts } from '../facts.js';
import type { JobHistory } from '../jobs/job-history.js';
import type { Transition } from '../jobs/timeline.js';
import type { Facts } from '../record.js';
import type { Rate, Scope } from './stored-limits.js';

export interface Claim extends Transition {
  readonly group: Scope;
  /** The revision at which the job was settled or the claim was lost. */
  readonly endRevision: number;
  /** The revision from which the claim no longer counts against the queue's concurrency, because its permit expired. */
  readonly permitLostAt: number;
  /** The worker ended the claim. After a loss, the job's record outlives it. */
  readonly isSettled: boolean;
  /** The worker's wall-clock time when it prepared the claim. */
  readonly writtenAt: number;
}

/** One job of a run in format 2. */
export interface ListedClaim extends Claim {
  /** What its handler noted when it started, unless it never did. */
  readonly started: Facts | undefined;
  /** The `rate` option in the key of its worker. */
  readonly workerRate: Rate | undefined;
}

export function listedClaimsIn(history: JobHistory): ListedClaim[] {
  const { changes, prefix, timeline } = history;
  const live = `${prefix}live/`;
  const rates = new Map<string, Rate | undefined>();
  const rateByRun = new Map<number, Rate | undefined>();
  for (const [revision, transaction] of Map.groupBy(changes, (change) => change.revision)) {
    const puts = transaction.filter(({ type, key }) => type === 'put' && key.startsWith(live));
    const segments = puts.map(({ key }) => key.slice(live.length).split('/'));
    for (const [i, [folder, worker = '']] of segments.entries())
      if (folder === 'worker')
        rates.set(worker, (parseFacts(puts[i]!.value) as { limits?: { rate?: Rate } }).limits?.rate);
    for (const [i, [, worker = '', kind]] of segments.entries())
      if (kind === 'run' && puts[i]!.version === 1) rateByRun.set(revision, rates.get(worker));
  }
  const starts = new Map(
    ['started', 'handler started']
      .flatMap((what) => history.notes(what))
      .map(({ facts }) => [JSON.stringify([facts['id'], facts['token']]), facts]),
  );
  return timeline.transitions
    .filter(({ revision, after }) => after.token === revision)
    .map((claim) => {
      const { id, revision, after } = claim;
      const endRevision = timeline.claimEnds.get(id)?.get(revision) ?? Infinity;
      return {
        ...claim,
        group: after.content?.options.group,
        endRevision,
        permitLostAt: Infinity,
        isSettled: history.transitionsOf(id).some((each) => each.revision === endRevision),
        writtenAt: after.record.since ?? Infinity,
        started: starts.get(JSON.stringify([id, revision])),
        workerRate: rateByRun.get(revision),
      };
    });
}
