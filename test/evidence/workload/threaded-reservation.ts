import { numberOf, textOf } from '../history/facts.js';
import { checkReservations } from '../history/invariants/reservations.js';
import { lifetimesDirectlyUnder, lifetimesOf } from '../history/lifetimes.js';
import { operationsOf, type Violation } from '../history/record.js';
import { maxHoldOn } from './application/max-hold.js';
import { actAsOwner, reservedMutex } from './reservation.js';
import type { Evidence, Workload } from './workload.js';

const holders = maxHoldOn(reservedMutex);

/** Reservations compete with holders that have a `maxHoldMs`, in processes with a keep-alive thread that stall. */
// guarantees.md: reservation-excludes
export const threadedReservation: Workload = {
  ...holders,
  name: 'threaded-reservation',
  clients: 3,
  weight: 4,
  maxStallMs: 4_000,

  runRound: (context) => (context.random.next() < 0.5 ? holders.runRound(context) : actAsOwner(context)),

  sometimes: ['limit reached', 'hangs', 'extended', 'unreserve: ok', 'stall', 'killThread'],

  check(evidence) {
    const prefix = `${evidence.namespace}/lock/${reservedMutex}/`;
    return [
      ...holders.check(evidence),
      ...checkReservations(evidence, prefix),
      ...checkExclusion(evidence, prefix),
    ];
  },
};

/** I1: checks that no critical section starts behind an older ticket. `section` knows only those of holders. */
function checkExclusion({ entries, changes }: Evidence, prefix: string): Violation[] {
  const tickets = lifetimesDirectlyUnder(lifetimesOf(changes), prefix);
  return operationsOf(entries).flatMap(({ call, input, invokedAt }) => {
    if (call !== 'section') return [];
    const older = tickets.find(
      ({ createRevision, deletedAt }) => createRevision < numberOf(input, 'token') && deletedAt > invokedAt,
    );
    const what = `work starts under ${textOf(input, 'key')} at ${invokedAt}, behind ${older?.key}`;
    return older ? [{ rule: 'I1', what }] : [];
  });
}
