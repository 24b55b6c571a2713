import { describe, type JobHistory } from '../jobs/job-history.js';
import type { Snapshot } from '../jobs/snapshot.js';
import type { Transition } from '../jobs/timeline.js';
import type { Violation } from '../record.js';

/** Checks that a job that yields its slot keeps its position among the waiting jobs of its group and priority. */
export function checkGroupOrder({ timeline: { transitions } }: JobHistory): Violation[] {
  const waiting = new Map<string, Transition>();
  const yielded = new Set<string>();
  /** The revision at which each job entered its lane with a slot, by a retry or a change of priority. */
  const enteredReady = new Map<string, number>();
  /** The ready jobs that had started before they were replaced. A yield in flight still lets them keep their slots. */
  const replaced = new Set<string>();
  const violations: Violation[] = [];
  let moved: Transition[] = [];
  for (const [i, transition] of transitions.entries()) {
    const { id, revision, before, after } = transition;
    if (laneOf(after) === undefined) waiting.delete(id);
    else waiting.set(id, transition);
    if (after.state !== 'ready') enteredReady.delete(id);
    else if (!staysInLane(transition)) enteredReady.set(id, revision);
    if (after.state !== 'ready') replaced.delete(id);
    else if (hasStarted(before) && !hasStarted(after)) replaced.add(id);
    if (!staysInLane(transition)) yielded.delete(id);
    else if (before.state !== after.state) moved.push(transition);
    if (staysInLane(transition) && before.state === 'ready' && after.state === 'grouped') yielded.add(id);
    if (transitions[i + 1]?.revision === revision) continue;

    for (const job of moved) {
      const other = [...waiting.values()].find(
        (each) =>
          (yielded.has(job.id) || yielded.has(each.id)) &&
          (enteredReady.get(each.id) ?? 0) <= promotionReadAt(job) &&
          !(job.after.state === 'grouped' && replaced.has(each.id)) &&
          hasSwapped(job, each),
      );
      if (other) violations.push({ rule: 'yield', what: `${describe(job)} changed places with ${other.id}` });
    }
    moved = [];
  }
  return violations;
}

/** A job that goes to the back of the ready lane after this revision is concurrent with the promotion. */
function promotionReadAt({ after }: Transition): number {
  const position = /ready\/\d\/([0-9a-f]{16})/.exec(after.key ?? '')?.[1];
  return position === undefined ? Infinity : Number.parseInt(position, 16);
}

/** @param other the latest transition of another job */
function hasSwapped(job: Transition, other: Transition): boolean {
  const isConcurrent = other.revision === job.revision;
  if (laneOf(job.after) !== laneOf(other.after) || (isConcurrent && !staysInLane(other))) return false;
  const otherBefore = isConcurrent ? other.before : other.after;
  const isFirst = precedes(job.after, other.after);
  // A job that has a slot from an earlier attempt is the last to yield.
  if (hasStarted(isFirst ? job.before : otherBefore)) return false;
  return precedes(job.before, otherBefore) !== isFirst;
}

function hasStarted({ state, record }: Snapshot): boolean {
  return state === 'ready' && (record.because ?? 'retried') !== 'retried';
}

function staysInLane({ before, after }: Transition): boolean {
  const isSameJob = before.content?.payload.tag === after.content?.payload.tag;
  return isSameJob && laneOf(after) !== undefined && laneOf(before) === laneOf(after);
}

function laneOf({ state, content }: Snapshot): string | undefined {
  const { group, priority } = content?.options ?? {};
  return group !== undefined && (state === 'ready' || state === 'grouped')
    ? `${group} ${priority}`
    : undefined;
}

function precedes(a: Snapshot, b: Snapshot): boolean {
  return a.state === b.state ? (a.key ?? '') < (b.key ?? '') : a.state === 'ready';
}
