import { weakMemo } from '../base/collections.js';
import { overlay } from '../base/overlay.js';
import { asBackground } from './request/caller.js';
import type { Store } from './store.js';

/**
 * Returns the same store for work that other processes depend on. Its requests do not wait behind the application's
 * calls, only behind each other (see `Throttle`). `commit` needs no slot, because its transactions share requests.
 */
export const backgroundStore: (store: Store) => Store = weakMemo((store: Store) =>
  overlay(store, {
    get: (target, options) => store.get(target, { ...asBackground, ...options }),
    put: (key, value, options) => store.put(key, value, { ...asBackground, ...options }),
    remove: (target, options) => store.remove(target, { ...asBackground, ...options }),
    txn: (parts, options) => store.txn(parts, { ...asBackground, ...options }),
    do: (op, options) => store.do(op, { ...asBackground, ...options }),
    commitAlone: (parts, options) => store.commitAlone(parts, { ...asBackground, ...options }),
    lease: overlay(store.lease, {
      grant: (lease, options) => store.lease.grant(lease, { ...asBackground, ...options }),
      revoke: (id, options) => store.lease.revoke(id, { ...asBackground, ...options }),
      timeToLive: (id, options) => store.lease.timeToLive(id, { ...asBackground, ...options }),
    }),
  }),
);
