import type { Violation } from '../record.js';
import { expiredLettersOf } from './check-bulk.js';
import { describe, type JobHistory } from './job-history.js';

/** Checks that every dead letter is written with the expiry of `keepDeadMs`, and does not expire early. */
export function checkDeadKept(history: JobHistory, keepDeadMs: number): Violation[] {
  const misconfigured = history.timeline.transitions
    .filter(({ after }) => after.letter && after.letter.expires !== keepDeadMs < Infinity)
    .map((death) => `${describe(death)} ignores a keepDeadMs of ${keepDeadMs}`);
  const early = expiredLettersOf(history).flatMap((expiry) => {
    const death = history
      .transitionsOf(expiry.id)
      .findLast(({ revision, before }) => revision < expiry.revision && before.state !== 'dead');
    const ageMs = expiry.at - (death?.at ?? 0);
    const isRevoked = history.faults.mayHaveRevoked({ from: expiry.at, to: expiry.at });
    return ageMs >= keepDeadMs || isRevoked
      ? []
      : `${describe(expiry)} expired after ${ageMs} of ${keepDeadMs} ms`;
  });
  return [...misconfigured, ...early].map((what) => ({ rule: 'dead-kept', what }));
}
