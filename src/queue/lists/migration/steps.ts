import { chunks } from '../../../base/collections.js';
import type { ClientContext } from '../../../core/context/client-context.js';
import { compare, get, type Op, put, putBytesOf, txn } from '../../../store/model/operations.js';
import type { KeyValue } from '../../../store/model/results.js';
import { jobsPerTransaction, type Move } from '../../model/batch.js';
import type { QueueLayout } from '../../model/keys.js';
import { type ListKeys, listKeysOf } from '../keys.js';
import { formatKey } from '../stored-format.js';
import { encodeValue, sinceIn } from '../values.js';
import { OldKeys } from './old-keys.js';

/** Leaves most of a request for the keys, which repeat the names of jobs and groups. */
const maxValueBytesPerStep = 128 * 1024;

/** Thrown by a step if another process has made one since this process last did. */
export const overtaken: Error = new Error('another process is converting the queue');

/**
 * One process's part in a conversion. Each transaction compares and rewrites the key of format 1, so only one process
 * continues, a duplicate request has no effect, and the others see whether the conversion advances.
 */
export class ConversionSteps {
  readonly client: ClientContext;
  readonly keys: ListKeys;
  readonly old: OldKeys;
  readonly signal: AbortSignal;
  /** The mod revision of that key, which is 0 before the seal. */
  revision: bigint;
  /** See `FormatMark`. Each step stores it. */
  since: number | undefined;
  readonly key: string;

  constructor(client: ClientContext, layout: QueueLayout, latest: KeyValue | undefined) {
    this.client = client;
    this.keys = listKeysOf(layout);
    this.old = new OldKeys(layout);
    this.signal = client.closing;
    this.revision = latest?.modRevision ?? 0n;
    this.since = sinceIn(latest);
    this.key = formatKey(layout, 1);
  }

  /**
   * @param progress the operation on the key of format 1
   * @returns false if a comparison of the move failed
   * @throws `overtaken`
   */
  async commit(
    move: Move,
    progress: Op = put(this.key, encodeValue({ since: this.since })),
  ): Promise<boolean> {
    const { key, signal } = this;
    const parts = {
      if: [compare.modRevision(key, '=', this.revision), ...move.if],
      then: [progress, ...move.then],
      else: [get(key, { keysOnly: true })],
    } as const;
    const result = await this.client.store.commitAlone(parts, { signal });
    if (result.succeeded) this.revision = result.header.revision;
    else if ((result.responses[0].kvs[0]?.modRevision ?? 0n) !== this.revision) throw overtaken;
    return result.succeeded;
  }

  /** Commits a move for each few items. If a comparison fails, it omits only the item that has changed. */
  async commitEach<Item>(items: readonly Item[], moveOf: (some: readonly Item[]) => Move): Promise<void> {
    const { txnLimit } = this.client.store;
    for (let done = 0; done < items.length;) {
      const { some, isDone } = await txnLimit.adapt(async () => {
        const next = items.slice(done, done + txnLimit.scale(jobsPerTransaction));
        const move = moveOf(next);
        const fits = next.length === 1 || putBytesOf(txn(move)) <= maxValueBytesPerStep;
        return { some: next, isDone: fits && (await this.commit(move)) };
      });
      if (!isDone && some.length > 1)
        for (const half of chunks(some, Math.ceil(some.length / 2))) await this.commitEach(half, moveOf);
      done += some.length;
    }
  }
}
