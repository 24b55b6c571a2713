import type { Rule } from '../../core/wait-queue/rules.js';
import { type TicketSpec, ticketSpec } from '../../core/wait-queue/ticket-spec.js';
import { encodeTicket, type TicketFields } from '../../core/wait-queue/ticket-value.js';
import type { QueueContext } from '../model/context.js';
import { maxErrorLength, type ProfileOptions, WorkerStats } from './worker-stats.js';

/** An upper bound on what the `worker` field adds to a ticket. JSON needs up to six bytes per character. */
export const maxProfileBytes: number = 490 + 6 * maxErrorLength;

/** Returns the spec of a ticket that contains this client's `WorkerProfile` as of the time it is written. */
export function workerTicketSpec(
  context: QueueContext,
  rule: Rule,
  limits: ProfileOptions,
  fields?: TicketFields,
): TicketSpec {
  return {
    ...ticketSpec(rule),
    ticketValue: ({ options: { holder, runtime } }) =>
      encodeTicket(holder, runtime.wallNow(), {
        ...fields,
        worker: WorkerStats.of(context).profile(limits),
      }),
  };
}
