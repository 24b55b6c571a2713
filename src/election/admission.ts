import { Registry } from '../base/registry.js';
import { weakMemo } from '../base/weak-memo.js';
import type { Admission } from '../core/hold/acquirer.js';
import { describeBlockers } from '../core/hold/wait-messages.js';
import { type WaitQueue, type WaitQueueState, positionOf } from '../core/wait-queue/wait-queue.js';
import type { Ticket } from '../core/wait-queue/ticket.js';
import type { Session } from '../core/session/session.js';
import { WaitingCandidates } from './waiting-candidates.js';
import { yieldTicket } from './yield-ticket.js';

/** The waiting candidates of each session, by the prefix of their election. */
const candidatesOf = weakMemo<Session, Registry<WaitingCandidates>>(() => new Registry());

/** Returns how the candidates of an election wait for leadership. */
export function candidateAdmission(
  waitQueue: WaitQueue,
  { mayYield }: { readonly mayYield: boolean },
): Admission {
  return async (ticket, wait) => {
    // Being first is not enough, because the ticket may be first out of order.
    const { session, request } = ticket;
    const verdict = await candidatesOf(session).use(
      waitQueue.prefix,
      () => new WaitingCandidates(() => request.views.view(waitQueue), session.leaseId),
      (candidates) => {
        wait.waitReason = () => describeWait(ticket, candidates.state);
        return candidates.verdictOn(ticket, { mayYield, signal: wait.ended });
      },
    );
    if (verdict === 'leads') return 'admitted';
    if (verdict === 'gone') return ticket.explainGone(wait.ended);
    return { replacement: yieldTicket(ticket, verdict) };
  };
}

function describeWait({ key, createRevision, session }: Ticket, { tickets }: WaitQueueState): string {
  const [oldest] = tickets;
  const position = positionOf(tickets, key, createRevision);
  if (!oldest || position === 0) return '';
  const others = position > 0 ? position - 1 : undefined;
  return describeBlockers({ oldest, others }, ';', session.options.runtime.wallNow());
}
