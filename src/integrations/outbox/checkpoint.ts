import { toText } from '../../base/bytes.js';
import { ConflictError } from '../../base/errors.js';
import { checkFormat } from '../../base/json.js';
import type { KeyValue } from '../../store/model/results.js';
import type { OutboxId } from './options.js';

/** A row that has been enqueued. */
export interface CheckpointEntry<Id extends OutboxId> {
  readonly id: Id;
  /** Undefined if the stored checkpoint has only ids. */
  readonly digest: string | undefined;
}

/** The rows that have been enqueued but may still be in the table. */
export interface Checkpoint<Id extends OutboxId> {
  readonly entries: readonly CheckpointEntry<Id>[];
  /** The revision of the checkpoint key, which is never deleted. It is 0 until the first row is enqueued. */
  readonly modRevision: bigint;
}

interface Stored {
  readonly v: number;
  readonly ids: readonly (string | number | { readonly bigint: string })[];
  /** The digest of the row at the same index of `ids`. A stored checkpoint may lack the list. */
  readonly digests?: readonly (string | undefined)[];
}

const version = 1;

export function encodeCheckpoint(entries: readonly CheckpointEntry<OutboxId>[]): string {
  const stored: Stored = {
    v: version,
    ids: entries.map(({ id }) => (typeof id === 'bigint' ? { bigint: String(id) } : id)),
    digests: entries.map(({ digest }) => digest),
  };
  return JSON.stringify(stored);
}

/**
 * Parses a stored checkpoint.
 *
 * @throws ConflictError if another application or a newer version of Conclave wrote it
 */
export function decodeCheckpoint<Id extends OutboxId>(kv: KeyValue | undefined): Checkpoint<Id> {
  if (!kv) return { entries: [], modRevision: 0n };
  try {
    const stored = JSON.parse(toText(kv.value)) as Stored;
    checkFormat(kv.key, stored.v, version);
    const entries = stored.ids.map((id, i) => ({
      id: (typeof id === 'object' ? BigInt(id.bigint) : id) as Id,
      digest: stored.digests?.[i],
    }));
    return { entries, modRevision: kv.modRevision };
  } catch (cause) {
    if (cause instanceof ConflictError) throw cause;
    throw new ConflictError(
      `${toText(kv.key)} is not an outbox checkpoint, so it is unknown which rows were enqueued last. ` +
        'Delete the key to continue, which may enqueue those rows again.',
      { cause },
    );
  }
}
