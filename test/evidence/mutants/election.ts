import type { Mutant } from './mutant.js';

export const electionMutants: readonly Mutant[] = [
  {
    name: 'an observer reports the same leader again',
    file: 'src/election/election.ts',
    find: 'if (last && !hasChanged) continue;',
    replace: '',
    simulation: { workload: 'election', size: 'micro', rule: 'I7' },
  },
  {
    name: 'an observer does not report that there is no leader',
    file: 'src/election/election.ts',
    find: 'if (last && !hasChanged) continue;',
    replace: 'if (last && !(leader && hasChanged)) continue;',
    simulation: { workload: 'election', size: 'micro', rule: 'I7' },
  },
  {
    name: 'a confirmation is written to a ticket that has yielded',
    file: 'src/election/transfer.ts',
    find: ", compare.modRevision(key, '=', modRevision)]",
    replace: ']',
    simulation: { workload: 'succession', size: 'micro', rule: 'transfer' },
  },
  {
    name: 'a leader hands over before the transfer target is next',
    file: 'src/election/transfer.ts',
    find: 'isNext: target === tickets[1]',
    replace: 'isNext: true',
    simulation: { workload: 'election', size: 'full', rule: 'I7' },
  },
  {
    name: 'a candidate leads because an earlier one has just yielded',
    file: 'src/election/until-leader.ts',
    find: 'isFirstOutOfOrder ? oldest : undefined, ',
    replace: '',
    simulation: { workload: 'succession', size: 'micro', rule: 'order' },
  },
  {
    name: 'a yield is applied after a transfer was confirmed',
    file: 'src/election/yield-ticket.ts',
    find: "[compare.modRevision(key, '=', seen.mine.modRevision)]",
    replace: 'ticket.guards()',
    simulation: { workload: 'succession', size: 'micro', rule: 'transfer' },
  },
  {
    name: 'a yield whose response was lost does not find its new ticket',
    file: 'src/election/yield-ticket.ts',
    find: 'Ticket.fromReads(reads, request, [nextKey]) ?? ',
    replace: '',
    simulation: { workload: 'succession', size: 'micro', rule: 'I10' },
  },
  {
    name: 'a yield that failed leaves its ticket in the wait queue',
    file: 'src/election/yield-ticket.ts',
    find: 'session.runInBackground(session.revived.ignoreDuring([ticket.key, nextKey], removeBoth(ticket, nextKey)));',
    replace: '',
    simulation: { workload: 'succession', size: 'micro', rule: 'liveness' },
  },
];
