import type { KeyValue } from '../store/model/results.js';
import type { KeyChange } from './key-history.js';
import type { Base } from './mvcc.js';

/** A change of an engine's state. Whoever repeats them all, in their order, has the same state. */
export type JournalEntry =
  | { readonly kind: 'revision'; readonly changes: readonly KeyChange[] }
  | { readonly kind: 'compaction'; readonly revision: bigint }
  | { readonly kind: 'term'; readonly raftTerm: bigint }
  | { readonly kind: 'grant'; readonly id: bigint; readonly ttlSeconds: number }
  /** The keys of the lease were deleted by the revision before. */
  | { readonly kind: 'revocation'; readonly id: bigint }
  /** Only in an image: where its revisions begin; then what was there before them. */
  | ({ readonly kind: 'base' } & Base)
  | { readonly kind: 'pair'; readonly kv: KeyValue };
