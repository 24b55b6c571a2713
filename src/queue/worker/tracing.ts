import { type Activities, Activity, within } from '../../base/activity.js';
import { HoldLostError } from '../../base/errors.js';
import { attemptOf } from '../model/records.js';
import type { Disposition } from './disposition.js';
import type { OwnedJob } from './settle.js';
import type { QueueContext } from '../model/context.js';

export type Processing = Activity<Activities['delivery']>;

/** The disposition of a job, and the error of its attempt if that failed. */
export type Verdict = Disposition & { readonly failure?: { readonly error: unknown } };

export function beginProcessing(context: QueueContext, job: OwnedJob, hold?: object): Processing | undefined {
  const { id, record, body } = job;
  return Activity.start('delivery', context.connection.runtime, () => ({
    namespace: context.connection.namespace,
    queue: context.layout.name,
    hold,
    id,
    attempt: attemptOf(record),
    isRepeated: attemptOf(record) > 1 || record.because !== undefined,
    trace: stringsOf(body.trace),
  }));
}

/**
 * Reports the settlement of a delivery, unless the delivery was already lost.
 *
 * @param settled the result of `settle`
 */
export function reportSettling(
  processing: Processing,
  { job: { ticket }, verdict }: { readonly job: OwnedJob; readonly verdict: Verdict },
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

/** Keeps only the string values, because another application may have stored anything. */
function stringsOf(stored: unknown): Record<string, string> {
  if (typeof stored !== 'object' || stored === null) return {};
  return Object.fromEntries(Object.entries(stored).filter(([, value]) => typeof value === 'string'));
}
