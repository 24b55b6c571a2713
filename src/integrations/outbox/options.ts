import { checkIntegerRange, checkNotTimestamp } from '../../base/numbers.js';
import type { InputOf } from '../../base/schema.js';
import { checkOptions } from '../../base/wait.js';
import { errorListener } from '../../core/context/error-listener.js';
import type { EnqueueOptions } from '../../queue/model/options.js';
import { Queue } from '../../queue/queue.js';

/**
 * The id of a row: a string of up to 512 characters, or an integer. `remove` receives it with the same type
 * that `read` returned.
 */
export type OutboxId = string | number | bigint;

export interface OutboxRow<Value = unknown, Id extends OutboxId = OutboxId> {
  /** The id of the row, which is not the job id. It must never be reused, even after the row is removed. */
  readonly id: Id;
  /** The value of the job. */
  readonly value: Value;
  /** The options of the job. @default the queue's options */
  readonly options?: Omit<EnqueueOptions, 'replace'> | null | undefined;
}

export interface OutboxOptions<T = unknown, Id extends OutboxId = OutboxId> {
  readonly queue: Queue<T>;
  /**
   * Returns the first `limit` committed rows, in the order in which they should be enqueued. It must not
   * return rows that `remove` has removed, so read from the primary, and it must not skip locked rows.
   * `signal` aborts when the relay stops waiting for the result. A row's `value`, `options.id` and
   * `options.group` must be the same in every read.
   */
  readonly read: (
    limit: number,
    signal: AbortSignal,
  ) => PromiseLike<readonly OutboxRow<InputOf<T>, Id>[]> | readonly OutboxRow<InputOf<T>, Id>[];
  /**
   * Removes exactly these rows (1 to 40), and resolves once the removal is committed. Some of the rows may
   * already be gone.
   */
  readonly remove: (ids: Id[], signal: AbortSignal) => unknown;
  /**
   * Identifies the table within the namespace. All relays of a table must use the same name, and each table
   * needs a different name, because relays with the same name share one leader and one checkpoint.
   *
   * @default the name of the queue, with a warning
   */
  readonly name?: string | undefined;
  /** The polling interval while the table is empty or the queue is full, in milliseconds. @default 500 */
  readonly pollMs?: number | undefined;
  /** The timeout of each `read` or `remove` call, in milliseconds. @default 30000 */
  readonly timeoutMs?: number | undefined;
  /** Stops the relay when it aborts. @default never */
  readonly signal?: AbortSignal | undefined;
  /**
   * Called when `read`, `remove` or an etcd request fails. It is also called, with the row, when a row cannot
   * be enqueued. The relay keeps running. Without `onError`, `relayOutbox` rejects with the first error other
   * than an etcd outage or a late rotation of credentials.
   */
  readonly onError?: ((error: unknown, row?: OutboxRow<unknown, Id>) => void) | undefined;
}

export interface CheckedOutboxOptions<T, Id extends OutboxId> extends OutboxOptions<T, Id> {
  readonly name: string;
  readonly pollMs: number;
  readonly timeoutMs: number;
  /** The label used in messages. */
  readonly title: string;
}

const knownOptions = [
  'queue',
  'read',
  'remove',
  'name',
  'pollMs',
  'timeoutMs',
  'signal',
  'onError',
] satisfies (keyof OutboxOptions)[];

/**
 * Validates the options and applies the defaults.
 *
 * @throws TypeError, RangeError
 */
export function checkOutboxOptions<T, Id extends OutboxId>(
  options: OutboxOptions<T, Id>,
): CheckedOutboxOptions<T, Id> {
  checkOptions(options, knownOptions, 'relayOutbox');
  const { queue, read, remove, onError = () => {}, pollMs = 500, timeoutMs = 30_000 } = options;
  if (!(queue instanceof Queue))
    throw new TypeError('relayOutbox: queue must be a Queue returned by conclave.queue(name)');
  for (const [option, value] of Object.entries({ read, remove, onError }))
    if (typeof value !== 'function') throw new TypeError(`relayOutbox: ${option} must be a function`);
  for (const [option, ms] of Object.entries({ pollMs, timeoutMs }))
    checkNotTimestamp(checkIntegerRange(ms, `relayOutbox: ${option}`), `relayOutbox: ${option}`);
  const { client, layout } = Queue.contextOf(queue);
  const { name = layout.name } = options;
  const title = `outbox ${JSON.stringify(name)}`;
  return { ...options, name, pollMs, timeoutMs, title, onError: errorListener(client, title, options) };
}
