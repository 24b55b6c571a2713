import { type Coverage, coverageOf } from '../history/invariants/holding.js';
import { notesOf, type Violation } from '../history/record.js';
import { checkReplay } from '../history/replay.js';
import { indexEvidence } from '../workload/check-wait-queues.js';
import type { Evidence, Workload } from '../workload/workload.js';

/** Runs all checkers on the evidence of a run, and returns the violations. */
export function checkRun(workload: Workload, evidence: Evidence): Violation[] {
  return [...checkReplay(evidence.changes), ...errorsOf(evidence), ...workload.check(evidence)];
}

/** Returns how many of the holds granted to clients were checked by invariant I1. */
export function holdCoverage(evidence: Evidence): Coverage {
  return coverageOf(indexEvidence(evidence));
}

/** With fewer holds than this, it is plausible that no client wrote under any of them. */
const many = 10;

/** Whether I1 checked none of many holds, in which case the run proves nothing. */
export function isVacuous({ granted, checked }: Coverage): boolean {
  return granted >= many && checked === 0;
}

/** Reports every error thrown by the library that is not a Conclave error. */
function errorsOf({ entries }: Evidence): Violation[] {
  return notesOf(entries)
    .filter(({ what }) => what === 'error')
    .map(({ client, facts }) => ({ rule: 'error', what: `${client}: ${JSON.stringify(facts['stack'])}` }));
}
