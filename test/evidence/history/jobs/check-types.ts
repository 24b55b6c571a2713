import type { Violation } from '../record.js';
import { describe, type JobHistory } from './job-history.js';

/**
 * Checks that each job reaches the handler of its type, and that a worker defers a job exactly if it lacks its type.
 *
 * @param typesOf returns the job types that a client declares
 */
export function checkTypes(history: JobHistory, typesOf: (client: string) => readonly string[]): Violation[] {
  const misrouted = history
    .notes('dispatched')
    .filter(({ facts }) => facts['handler'] !== facts['type'])
    .map(({ client, facts }) => `${client} ran the wrong handler: ${JSON.stringify(facts)}`);
  const mishandled = history.timeline.transitions.flatMap((transition) => {
    const { before, after } = transition;
    if (before.token === undefined || after.state === 'running') return [];
    const worker = before.record.holder?.name ?? '';
    if (typesOf(worker).includes(before.content?.payload.type ?? ''))
      return after.state === 'delayed' && after.record.because === 'unknown type'
        ? `${describe(transition)} was deferred by ${worker}`
        : [];
    const usesAttempt =
      after.state === 'completed' || (after.record.failures ?? 0) > (before.record.failures ?? 0);
    return usesAttempt ? `${describe(transition)} used an attempt on ${worker}, which lacks its type` : [];
  });
  return [...misrouted, ...mishandled].map((what) => ({ rule: 'job-type', what }));
}
