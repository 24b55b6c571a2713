import { toRange } from '../model/operations.js';
import type { KeyValue, StoreEvent } from '../model/results.js';
import type { Replica, ViewSource } from './range-view.js';

/** One key at one revision. */
export interface KeySnapshot {
  readonly revision: bigint;
  /** Undefined if the key does not exist. */
  readonly kv: KeyValue | undefined;
}

/** Returns the source for a view of a single key. */
export function keySource(key: string): ViewSource<KeySnapshot> {
  return {
    range: toRange(key),
    stateOf: (revision, [kv]) => ({ revision, kv }),
    replicate: (base) => new KeyReplica(base),
  };
}

class KeyReplica implements Replica<KeySnapshot> {
  readonly keyCount = 1;
  state: KeySnapshot;

  constructor(base: KeySnapshot) {
    this.state = base;
  }

  get revision(): bigint {
    return this.state.revision;
  }

  apply(revision: bigint, events: readonly StoreEvent[]): void {
    for (const { type, kv } of events) this.state = { revision, kv: type === 'put' ? kv : undefined };
  }
}
