import { detached } from '../../base/callback-context.js';
import { abortOn, Cancellation, untilAborted } from '../../base/cancellation.js';
import { weakMemo } from '../../base/collections.js';
import { sleep } from '../../base/runtime.js';
import { raceSignal } from '../../base/wait.js';
import { createTicket } from '../../core/wait-queue/create-ticket.js';
import { leaveWaitQueue } from '../../core/wait-queue/remove-ticket.js';
import { exclusive } from '../../core/wait-queue/ticket-spec.js';
import type { Ticket } from '../../core/wait-queue/ticket.js';
import { WaitQueue } from '../../core/wait-queue/wait-queue.js';
import { get } from '../../store/model/operations.js';
import { isUnreachableOrUnknown } from '../../store/request/retry.js';
import { groupLimitsOf, overridesIn } from '../limits/limits.js';
import { type AwaitingRecord, awaitingAfterMs, deadlockAdvice, deadlocksIn } from '../model/awaiting.js';
import type { QueueLayout } from '../model/keys.js';
import { isUnfinished } from '../model/location.js';
import { encode } from '../model/records.js';
import { RunningAttempt } from './running-attempt.js';

/** A job has one ticket, however many jobs it awaits. */
const stateOf = weakMemo<RunningAttempt, { hasTicket: boolean }>(() => ({ hasTicket: false }));

/**
 * Detects that a `waitFor` in a handler is a deadlock, until the result is disposed of. Each job that awaits its own
 * group stores a ticket, because the group's other slots may belong to other processes. The job that finds a ticket
 * for every slot warns.
 */
export function detectGroupDeadlock(layout: QueueLayout, id: string): Disposable | undefined {
  const attempts = RunningAttempt.around().filter(({ context }) => context.layout.prefix === layout.prefix);
  if (attempts.length === 0) return undefined;
  const waiting = new Cancellation();
  for (const attempt of attempts) void detached(() => monitor(attempt, id, waiting));
  return { [Symbol.dispose]: () => waiting.abort(new Error('the wait has ended')) };
}

/** Never rejects. */
async function monitor(attempt: RunningAttempt, id: string, waiting: Cancellation): Promise<void> {
  const { client } = attempt.context;
  const ended = new Cancellation();
  const forget = abortOn(ended, [waiting, attempt.over, client.closing]);
  for (let isDone = false; !isDone && !ended.aborted;) {
    try {
      await sleep(client.runtime, awaitingAfterMs, { signal: ended, background: true });
      isDone = await check(attempt, id, ended.signal);
    } catch (error) {
      isDone = !isUnreachableOrUnknown(error);
    }
  }
  forget();
}

/** Keeps a ticket until the signal aborts, if the awaited job is in the same group. @returns false to be repeated */
async function check(attempt: RunningAttempt, awaits: string, signal: AbortSignal): Promise<boolean> {
  const { context, id, group = '', limits } = attempt;
  const { client, layout } = context;
  const state = stateOf(attempt);
  const isCovered = (): boolean => state.hasTicket;
  if (isCovered()) return false;
  const { location, also } = await context.form.locate(context, awaits, {
    signal,
    also: [get(layout.overridesOf(group))],
  });
  if (!isUnfinished(location) || location.routing.group !== group) return true;
  const session = await raceSignal(client.session(), signal);
  if (isCovered()) return false;

  const { concurrency } = groupLimitsOf(limits, overridesIn(also));
  const record: AwaitingRecord = { id, group, awaits, concurrency, since: client.runtime.wallNow() };
  const { title } = layout;
  const waitQueue = new WaitQueue({ prefix: layout.awaitingOf(group), title });
  const spec = { ...exclusive, encode: () => encode({ ...record, holder: session.options.holder }) };
  const request = { waitQueues: [waitQueue], title, spec, session, views: client.idleViews };
  let ticket: Ticket | undefined;
  state.hasTicket = true;
  try {
    ticket = await createTicket({ ...request, reads: 'nothing' }, { signal });
    const { kvs } = await client.store.get(waitQueue.range, { signal });
    if (deadlocksIn(kvs).length > 0)
      attempt.warnOnce(
        `waits for job ${JSON.stringify(awaits)} of its own group ${JSON.stringify(group)}. That is a deadlock, because ` +
          `the group's concurrency is ${concurrency}, and all its running jobs wait like this. ${deadlockAdvice}`,
      );
    await untilAborted(signal);
    return true;
  } finally {
    if (ticket) await leaveWaitQueue(ticket);
    state.hasTicket = false;
  }
}
