import type { KeyValue } from '../store/model/results.js';
import type { KeyChange } from './key-history.js';
import type { Base } from './mvcc.js';

/** A change to an engine's state. Replaying all entries in order reproduces the state. */
export type JournalEntry =
  | { readonly kind: 'revision'; readonly changes: readonly KeyChange[] }
  | { readonly kind: 'compaction'; readonly revision: bigint }
  | { readonly kind: 'term'; readonly raftTerm: bigint }
  | { readonly kind: 'grant'; readonly id: bigint; readonly ttlSeconds: number }
  /** The preceding revision deleted the lease's keys. */
  | { readonly kind: 'revocation'; readonly id: bigint }
  /**
   * Only in an image: the point where its revisions start, followed by the pairs that existed before that
   * point.
   */
  | ({ readonly kind: 'base' } & Base)
  | { readonly kind: 'pair'; readonly kv: KeyValue };
