import type { Mutant } from './mutant.js';

export const lockMutants: readonly Mutant[] = [
  {
    name: 'a hold can be reentered while it is being upgraded',
    file: 'src/lock/rw-lock.ts',
    find: 'return this.#isUpgrading ? undefined : reading;',
    replace: 'return reading;',
    test: 'lock-93',
  },
  {
    name: 'two upgrades run concurrently',
    file: 'src/lock/rw-lock.ts',
    find: 'if (this.#isUpgrading || this.grant.isShared) return undefined;',
    replace: 'if (this.grant.isShared) return undefined;',
    test: 'lock-106',
  },
  {
    name: 'an upgrade replaces a ticket that another hold shares',
    file: 'src/lock/rw-lock.ts',
    find: 'if (this.#isUpgrading || this.grant.isShared) return undefined;',
    replace: 'if (this.#isUpgrading) return undefined;',
    test: 'lock-92',
  },
  {
    name: 'an upgrade leaves the old ticket behind',
    file: 'src/lock/rw-lock.ts',
    find: 'then: [remove(key), ticket.removeRequest()],',
    replace: 'then: [ticket.removeRequest()],',
    test: 'lock-115',
    simulation: { workload: 'rw-lock', size: 'micro', rule: 'I1' },
  },
  {
    name: 'a downgrade removes write access from another hold',
    file: 'src/lock/rw-lock.ts',
    find: '    if (this.grant.isShared) {',
    replace: '    if (Number.isNaN(0)) {',
    test: 'lock-92',
  },
  {
    name: 'the guard of a writer stays valid after a downgrade',
    file: 'src/lock/rw-lock.ts',
    find: "return [...this.grant.ticket.guards(), compare.value(this.key, '>', afterFormerWriters)];",
    replace: 'return this.grant.ticket.guards();',
    test: 'lock-99',
  },
  {
    name: 'a downgrade returns while the session is in doubt',
    file: 'src/lock/rw-lock.ts',
    find: 'await ticket.session.untilValid(ticket.session.signal);\n      return hold;',
    replace: 'return hold;',
    test: 'lock-suspect-downgrade',
  },
  {
    name: 'an upgrade succeeds after its hold was released',
    file: 'src/lock/rw-lock.ts',
    find: 'this.assertActive(); this.#isUpgrading = false; if',
    replace: 'this.#isUpgrading = false; if',
    test: 'lock-110',
  },
  {
    name: 'a resize is applied based on a stale read',
    file: 'src/lock/semaphore.ts',
    find: 'if: [limitKey], then: settings',
    replace: 'if: [], then: settings',
    test: 'lock-120',
  },
  {
    name: 'the limit of a semaphore is not compared with the stored limit',
    file: 'src/lock/semaphore.ts',
    find: "if: [compare.value(this.#limitKey, '=', limit)], then: [ticket]",
    replace: 'if: [], then: [ticket]',
    test: 'lock-128',
  },
  {
    name: 'a resize is retried without a receipt',
    file: 'src/lock/semaphore.ts',
    find: 'await commitExactlyOnceAcrossSessions(\n      this.#client,\n      { if: [limitKey], then: settings },\n      signal,\n    );',
    replace:
      'await this.#client.store.txn({ then: settings }).catch(() => this.#client.store.txn({ then: settings })).then(() => ({ isDone: true }));',
    simulation: { workload: 'resized-semaphore', size: 'micro', rule: 'I3' },
  },
];
