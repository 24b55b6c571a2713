import type { KeyValue } from '../../store/model/results.js';
import type { KeyChange } from './key-history.js';
import type { Base } from './mvcc.js';

/** A change to an engine's state. Replaying all entries in order reproduces the state. */
export type JournalEntry =
  | { readonly kind: 'revision'; readonly changes: readonly KeyChange[] }
  | { readonly kind: 'compaction'; readonly revision: bigint }
  | { readonly kind: 'term'; readonly raftTerm: bigint }
  | { readonly kind: 'grant'; readonly id: bigint; readonly ttlSeconds: number }
  /** The end of a lease. Its keys, if any, were deleted by the preceding `revision` entry. */
  | { readonly kind: 'revocation'; readonly id: bigint }
  /**
   * `base` and `pair` entries occur only in the output of `Engine.image`. `base` gives the revision at which
   * the retained history starts, and the `pair` entries after it are the key-value pairs that already existed
   * then.
   */
  | ({ readonly kind: 'base' } & Base)
  | { readonly kind: 'pair'; readonly kv: KeyValue };
