import { ConflictError } from '../../base/errors.js';
import type { CheckpointEntry } from './checkpoint.js';
import { digestOf } from './digest.js';
import type { OutboxId, OutboxRow } from './options.js';

/**
 * The maximum number of unverified entries in a checkpoint. Each leader change can add one
 * batch, so without a limit the checkpoint could outgrow a request.
 */
const maxUnverified = 120;
/**
 * How long an unverified entry is kept although its row is not in the table. `read` may be hiding the row, for
 * example with `skip locked` while a lost leader's transaction is still open.
 */
const keepUnverifiedMs = 600_000;

/** Reports that a row differs from the row that was enqueued with its id. Retrying cannot fix this. */
export class RowMismatchError extends ConflictError {
  // Users see the public class, because this subclass is not exported from the package.
  override readonly name = 'ConflictError';
}

/**
 * Tracks which entries of the checkpoint are known to belong to this relay's table. Another table may use the
 * same name by mistake, and removing its ids would delete rows that were never enqueued.
 *
 * An entry is verified if this relay enqueued the row, or has read a row with the same digest.
 */
export class Ownership {
  readonly #title: string;
  /** The digests of the verified entries. */
  #verified = new Set<string | undefined>();
  /** When the row of each unverified entry was first missing from a drained table, by digest. */
  #missingSince = new Map<string | undefined, number>();

  constructor(title: string) {
    this.#title = title;
  }

  add(entries: readonly CheckpointEntry<OutboxId>[]): void {
    for (const { digest } of entries) this.#verified.add(digest);
  }

  /**
   * Splits the entries of the current checkpoint, and forgets all others. An entry without a digest cannot be
   * verified, so it counts as this table's.
   */
  split<Id extends OutboxId>(
    entries: readonly CheckpointEntry<Id>[],
  ): Record<'own' | 'unverified', CheckpointEntry<Id>[]> {
    const isOwn = ({ digest }: CheckpointEntry<Id>): boolean =>
      digest === undefined || this.#verified.has(digest);
    const own = entries.filter(isOwn);
    const unverified = entries.filter((entry) => !isOwn(entry));
    this.#verified = new Set(own.map(({ digest }) => digest));
    return { own, unverified };
  }

  /** Returns the unverified entries to keep, given that the drained table has none of their rows. */
  keepMissing<Id extends OutboxId>(
    unverified: readonly CheckpointEntry<Id>[],
    now: number,
  ): readonly CheckpointEntry<Id>[] {
    const sinceOf = ({ digest }: CheckpointEntry<Id>): number => this.#missingSince.get(digest) ?? now;
    this.#missingSince = new Map(unverified.map((entry) => [entry.digest, sinceOf(entry)]));
    return unverified.filter((entry) => now - sinceOf(entry) < keepUnverifiedMs);
  }

  /**
   * Verifies the entries whose ids occur in `rows`. If too many remain, the oldest are accepted without
   * proof, because dropping them could enqueue a row twice even though every table has its own name.
   *
   * @returns whether any entry was accepted
   * @throws RowMismatchError, in which case none was accepted
   */
  verify(unverified: readonly CheckpointEntry<OutboxId>[], rows: readonly OutboxRow[]): boolean {
    const rowsById = new Map(rows.map((row) => [String(row.id), row]));
    const found = unverified.filter(({ id }) => rowsById.has(String(id)));
    const differing = found.filter(({ id, digest }) => {
      const row = rowsById.get(String(id));
      return row && digestOf(row) !== digest;
    });
    if (differing.length > 0)
      throw new RowMismatchError(
        `${this.#title} stopped because the table has different content than was enqueued for these row ids: ${differing.map(({ id }) => id).join(', ')}. ` +
          'If another table uses this name, give this table its own with the name option. ' +
          'If the rows were changed after they were enqueued, delete them from the table.',
      );
    const accepted = found.length > 0 ? found : unverified.slice(0, -maxUnverified);
    this.add(accepted);
    return accepted.length > 0;
  }
}
