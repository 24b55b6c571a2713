import { type Activities, TracedActivity, type QueueFacts, within } from '../../base/activity.js';
import { HoldLostError, isConclaveError } from '../../base/errors.js';
import type { QueueContext } from '../model/context.js';
import { attemptOf } from '../model/records.js';
import type { JobVerdict, OwnedJob } from './verdict.js';

export type Processing = TracedActivity<Activities['delivery']>;

/** Runs and reports a call of `receive`. A timeout is not a failure: it means that the queue had no job. */
export function reportReceiving<T extends object>(
  context: QueueContext,
  receive: () => Promise<T>,
): Promise<T> {
  const facts = (): Activities['receive'] => ({ ...factsOf(context), hold: undefined });
  const receiving = TracedActivity.start('receive', context.client.runtime, facts);
  const received = receive();
  receiving?.endWith(
    received.catch((error: unknown) => {
      if (isConclaveError(error, 'WAIT_TIMEOUT')) return undefined;
      throw error;
    }),
    (delivery) => {
      receiving.facts.hold = delivery;
    },
  );
  return received;
}

export function beginProcessing(context: QueueContext, job: OwnedJob, hold?: object): Processing | undefined {
  const { id, record, body } = job;
  return TracedActivity.start('delivery', context.client.runtime, () => ({
    ...factsOf(context),
    hold,
    id,
    attempt: attemptOf(record),
    isRepeated: attemptOf(record) > 1 || record.because !== undefined || body.isRetried === true,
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
  { job: { ticket }, verdict }: { readonly job: OwnedJob; readonly verdict: JobVerdict },
  settled: Promise<boolean>,
): void {
  if (processing.hasEnded) return;
  if (verdict.failure) processing.fail(verdict.failure.error);
  const { namespace, queue, id } = processing.facts;
  const { options, store } = ticket.session;
  const facts = (): Activities['settle'] => ({
    namespace,
    queue,
    endpoint: store.endpoint,
    id,
    how: howOf(verdict),
  });
  const settling = within(processing, () => TracedActivity.start('settle', options.runtime, facts));
  settling?.endWith(settled, (wasHeld) => {
    if (wasHeld) return;
    const claim = { key: ticket.key, fencingToken: ticket.createRevision };
    settling.fail(new HoldLostError(`${ticket.title} was not settled because its claim was lost`, claim));
  });
}

function factsOf({ client, layout }: QueueContext): QueueFacts {
  return { namespace: client.namespace, queue: layout.name, endpoint: client.store.endpoint };
}

function howOf({ kind, failure }: JobVerdict): Activities['settle']['how'] {
  if (kind === 'requeue') return failure ? 'retry' : 'postpone';
  return ({ completed: 'ack', dead: 'fail', returned: 'release', cancelled: 'cancel' } as const)[kind];
}

/** Keeps only the string values, because another application may have stored anything. */
function stringsOf(stored: unknown): Record<string, string> {
  if (typeof stored !== 'object' || stored === null) return {};
  return Object.fromEntries(Object.entries(stored).filter(([, value]) => typeof value === 'string'));
}
