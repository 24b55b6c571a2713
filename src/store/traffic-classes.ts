import { weakMemo } from '../base/collections.js';
import { overlay } from '../base/overlay.js';
import { asBackground, type CallOptions, unthrottled } from './request/caller.js';
import type { Store } from './store.js';

/**
 * Returns the same store for work that other processes depend on. Its requests do not wait behind the application's
 * calls, only behind each other (see `Throttle`). `commit` needs no credit, because its transactions share requests.
 */
export const backgroundStore: (store: Store) => Store = weakMemo((store: Store) =>
  withOptions(store, asBackground),
);

/**
 * Returns the same store for work that must not be late, or that a throttled call may wait for. Its requests never
 * wait for earlier ones. `deduplicatedTxn` still does, because it sends the application's own transactions.
 */
export const unthrottledStore: (store: Store) => Store = weakMemo((store: Store) =>
  withOptions(store, unthrottled),
);

function withOptions(store: Store, defaults: CallOptions): Store {
  return overlay(store, {
    get: (target, options) => store.get(target, { ...defaults, ...options }),
    put: (key, value, options) => store.put(key, value, { ...defaults, ...options }),
    remove: (target, options) => store.remove(target, { ...defaults, ...options }),
    txn: (parts, options) => store.txn(parts, { ...defaults, ...options }),
    do: (op, options) => store.do(op, { ...defaults, ...options }),
    commitAlone: (parts, options) => store.commitAlone(parts, { ...defaults, ...options }),
    lease: overlay(store.lease, {
      grant: (lease, options) => store.lease.grant(lease, { ...defaults, ...options }),
      revoke: (id, options) => store.lease.revoke(id, { ...defaults, ...options }),
      timeToLive: (id, options) => store.lease.timeToLive(id, { ...defaults, ...options }),
    }),
  });
}
