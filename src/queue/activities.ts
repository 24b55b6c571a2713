import { type Activities, Activity, type QueueFacts, within } from '../base/activity.js';
import { HoldLostError } from '../base/errors.js';
import { attemptOf } from './job.js';
import type { PreparedJob } from './prepare-job.js';
import type { Disposition, HeldJob, QueueParts } from './settle.js';

export type Sending = Activity<Activities['enqueue']>;
export type Processing = Activity<Activities['delivery']>;

/** What becomes of a job, and what its attempt has failed with, if it has. */
export type Verdict = Disposition & { readonly failure?: { readonly error: unknown } };

/** Of each job of a full transaction, so much fits between the limits of values and that of the server. */
const maxTraceBytes = 1_000;

export function beginSending(parts: QueueParts, jobs: readonly PreparedJob[]): Sending | undefined {
  return Activity.start('enqueue', parts.connection.runtime, () => ({
    ...factsOf(parts),
    ids: jobs.map(({ id }) => id),
    trace: {},
  }));
}

/** The job with the trace context of its sender. Of one that is too large the longest fields go: baggage, not the ids. */
export function withTrace(job: PreparedJob, sending: Sending | undefined): PreparedJob {
  if (!sending) return job;
  const fields = Object.entries(sending.facts.trace).sort(([, a], [, b]) => a.length - b.length);
  while (Buffer.byteLength(JSON.stringify(fields)) > maxTraceBytes) fields.pop();
  return fields.length === 0 ? job : { ...job, body: { ...job.body, trace: Object.fromEntries(fields) } };
}

export function beginProcessing(parts: QueueParts, job: HeldJob, hold?: object): Processing | undefined {
  const { id, record, body } = job;
  return Activity.start('delivery', parts.connection.runtime, () => ({
    ...factsOf(parts),
    hold,
    id,
    attempt: attemptOf(record),
    isRepeated: attemptOf(record) > 1 || record.because !== undefined,
    trace: textsOf(body.trace),
  }));
}

/** Reports how a delivery is settled, unless it was lost before. @param settled what `settle` has returned */
export function reportSettling(
  processing: Processing,
  { job: { ticket }, verdict }: { readonly job: HeldJob; readonly verdict: Verdict },
  settled: Promise<boolean>,
): void {
  if (processing.hasEnded) return;
  if (verdict.failure) processing.fail(verdict.failure.error);
  const { namespace, queue, id } = processing.facts;
  const facts = (): Activities['settle'] => ({ namespace, queue, id, how: howOf(verdict) });
  const settling = within(processing, () => Activity.start('settle', ticket.session.options.runtime, facts));
  settling?.endWith(settled, (wasHeld) => {
    if (wasHeld) return;
    const claim = { key: ticket.key, fencingToken: ticket.createRevision };
    settling.fail(new HoldLostError(`${ticket.title} was not settled because its claim was lost`, claim));
  });
}

function howOf({ kind, failure }: Verdict): Activities['settle']['how'] {
  if (kind === 'requeue') return failure ? 'retry' : 'postpone';
  return ({ completed: 'ack', dead: 'fail', returned: 'release', cancelled: 'cancel' } as const)[kind];
}

function factsOf({ connection, layout }: QueueParts): QueueFacts {
  return { namespace: connection.namespace, queue: layout.name };
}

/** Another program may have stored anything there. */
function textsOf(stored: unknown): Record<string, string> {
  if (typeof stored !== 'object' || stored === null) return {};
  return Object.fromEntries(Object.entries(stored).filter(([, value]) => typeof value === 'string'));
}
