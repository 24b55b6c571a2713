import type { Mutant } from './mutant.js';

export const lockMutants: readonly Mutant[] = [
  {
    name: 'an upgrade leaves the old ticket behind',
    file: 'src/lock/rw-lock.ts',
    find: 'then: [remove(key), ticket.removeReleaseRequest()],',
    replace: 'then: [ticket.removeReleaseRequest()],',
    simulation: { workload: 'rw-lock', size: 'micro', rule: 'I1' },
  },
  {
    name: 'a resize is retried without a receipt',
    file: 'src/lock/semaphore.ts',
    find: 'await commitExactlyOnceAcrossSessions(\n      this.#client,\n      { if: [limitKey], then: settings },\n      signal,\n    );',
    replace:
      'await this.#client.store.txn({ then: settings }).catch(() => this.#client.store.txn({ then: settings })).then(() => ({ isDone: true }));',
    simulation: { workload: 'resized-semaphore', size: 'micro', rule: 'I3' },
  },
  {
    name: 'an extension relies on the one that it lost to',
    file: 'src/lock/reservation.ts',
    find: 'holder.version >= winner.version + 2n',
    replace: 'true',
    simulation: { workload: 'shared-reservation', size: 'micro', rule: 'reservation-result' },
  },
  {
    name: 'an extension revives a reservation that has ended',
    file: 'src/lock/reservation.ts',
    find: 'current ? [isUnchanged(current)] :',
    replace: 'current ? [] :',
    simulation: { workload: 'reservation', size: 'micro', rule: 'reservation-write' },
  },
  {
    name: 'a reservation is written without a receipt',
    file: 'src/lock/reservation.ts',
    find: 'commitExactlyOnce(writer, request, signal)',
    replace:
      'writer.store.txn({ if: request.if, then: request.then }).then(({ succeeded, header }) => ({ isDone: succeeded, revision: header.revision }))',
    simulation: { workload: 'reservation', size: 'micro', rule: 'reservation-write' },
  },
  {
    name: 'unreserve returns true for a reservation that has already ended',
    file: 'src/lock/reservation.ts',
    find: 'if: [isUnchanged(holder)],',
    replace: 'if: [],',
    simulation: { workload: 'reservation', size: 'micro', rule: 'reservation-result' },
  },
  {
    name: 'a reservation displaces a holder with a limit',
    file: 'src/lock/reservation.ts',
    find: 'if (holder && this.#ownerOf(holder) !== owner) return undefined;',
    replace:
      'if (holder && this.#ownerOf(holder) === undefined) holder = void (await this.#client.store.remove(holder.key));',
    simulation: { workload: 'threaded-reservation', size: 'micro', rule: 'section' },
  },
];
