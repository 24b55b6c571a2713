/** The checks of the runs of queue format 2 that need no knowledge of its limits. */
import { describe, type JobHistory } from '../jobs/job-history.js';
import type { Violation } from '../record.js';
import { type ListedClaim, listedClaimsIn } from './claims.js';

/** How long a running job keeps suspects from starting, and a suspect other jobs, on a clock that is 10% fast. */
const isolationMs = 60_000 / 1.1;
/** How long a job remains a suspect on such a clock. */
const suspectMs = 600_000 / 1.1;

interface StoredNote {
  readonly starts: readonly (readonly [scope: string, count: number])[];
  readonly refunds: readonly (readonly [scope: string, revision: number])[];
}

interface StoredLog {
  readonly starts: readonly (readonly [count: number, revision: number])[];
}

export function checkRuns(history: JobHistory): Violation[] {
  const claims = listedClaimsIn(history);
  return [
    ...isolation(history, claims).map((what) => ({ rule: 'isolation', what })),
    ...starts(history, claims).map((what) => ({ rule: 'starts', what })),
  ];
}

/** Checks that a runner gets no suspect beside another job of its session, and no job beside a suspect. */
function* isolation(history: JobHistory, claims: readonly ListedClaim[]): Generator<string> {
  const jumpedMs = history.faults.wallJumpsUntil(Infinity).reduce((sum, ms) => sum + Math.abs(ms), 0);
  const isByRunner = ({ started }: ListedClaim): boolean => started !== undefined && !started['isReceived'];
  const isSuspect = ({ at, after: { record } }: ListedClaim): boolean => {
    const crashes = (record.crashes ?? 0) - (record.losses?.exempt ?? 0);
    return crashes >= Math.max(1, (record.maxCrashes ?? Infinity) - 1) && at + jumpedMs < suspectMs;
  };
  for (const own of Map.groupBy(claims, ({ after }) => after.record.session).values())
    for (const claim of own.filter(isByRunner)) {
      const other = own.find(
        (each) =>
          each !== claim &&
          each.revision <= claim.revision &&
          claim.revision < each.endRevision &&
          claim.at < each.at + isolationMs &&
          (isSuspect(claim) || (isSuspect(each) && isByRunner(each))),
      );
      if (other) yield `${describe(claim)} ran beside ${describe(other)}, although one is a suspect`;
    }
}

/** Checks that the refunds of a run leave a start for each of its handlers, and that a log has each note once. */
function* starts({ changes, prefix }: JobHistory, claims: readonly ListedClaim[]): Generator<string> {
  const folder = `${prefix}live/starts/`;
  const byRun = Map.groupBy(claims, ({ revision }) => revision);
  for (const claim of claims)
    if (claim.started?.['hasRate'] && !claim.workerRate)
      yield `${describe(claim)} went to a worker that did not announce its rate`;
  /** The entries of each note, and their sums by scope and run: in all notes, and in those that a turn has deleted. */
  const notes = new Map<string, (readonly [scope: string, revision: number, count: number])[]>();
  const [noted, folded] = [new Map<string, number>(), new Map<string, number>()];
  const add = (sums: Map<string, number>, name: string, count: number): void =>
    void sums.set(name, (sums.get(name) ?? 0) + count);
  const own = changes.filter(({ key }) => key.startsWith(folder));
  for (const [revision, transaction] of Map.groupBy(own, (change) => change.revision)) {
    for (const { type, key, value } of transaction.filter((each) => each.key.startsWith(`${folder}note/`))) {
      if (type === 'delete') {
        for (const [scope, run, count] of notes.get(key) ?? []) add(folded, `${scope}/${run}`, count);
        continue;
      }
      const note = JSON.parse(value) as StoredNote;
      const entries = [
        ...note.starts.map(([scope, count]) => [scope, revision, count] as const),
        ...note.refunds.map(([scope, run]) => [scope, run, -1] as const),
      ];
      notes.set(key, entries);
      for (const [scope, run, count] of entries) add(noted, `${scope}/${run}`, count);
      for (const [scope, run] of entries) {
        const left = noted.get(`${scope}/${run}`) ?? 0;
        const used = (byRun.get(run) ?? []).filter(
          ({ group, started, endRevision }) =>
            [group, ''].includes(scope) && (started ?? revision < endRevision),
        );
        if (left < used.length)
          yield `${key} leaves ${left} starts of "${scope}" for ${used.length} jobs of the run at ${run}, at revision ${revision}`;
      }
    }
    for (const { type, key, value } of transaction.filter((each) => each.key.startsWith(`${folder}log/`))) {
      const scope = decodeURIComponent(key.slice(`${folder}log/`.length));
      for (const [count, run] of type === 'put' ? (JSON.parse(value) as StoredLog).starts : [])
        if (count !== folded.get(`${scope}/${run}`))
          yield `${key} has ${count} starts of the run at ${run} instead of ${folded.get(`${scope}/${run}`)}, at revision ${revision}`;
    }
  }
}
