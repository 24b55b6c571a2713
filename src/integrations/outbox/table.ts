import { inspect } from 'node:util';
import { inOwnContext } from '../../base/callback-context.js';
import type { Runtime } from '../../base/runtime.js';
import type { InputOf } from '../../base/schema.js';
import { checkOptions, Wait } from '../../base/wait.js';
import type { CheckedOutboxOptions, OutboxId, OutboxRow } from './options.js';

const maxIdLength = 512;
const maxIdsPerRemove = 40;

/** Wraps the user's `read` and `remove` functions with a timeout. */
export class TableAdapter<T, Id extends OutboxId> {
  readonly #runtime: Runtime;
  readonly #options: CheckedOutboxOptions<T, Id>;

  constructor(runtime: Runtime, options: CheckedOutboxOptions<T, Id>) {
    this.#runtime = runtime;
    this.#options = options;
  }

  /**
   * Reads and validates rows.
   *
   * @throws TypeError unless `read` returns rows with distinct ids; WaitTimeoutError; any error from `read`;
   *   the signal's reason
   */
  async read(limit: number, signal: AbortSignal): Promise<readonly OutboxRow<InputOf<T>, Id>[]> {
    const { read, title } = this.#options;
    const rows = await this.#call('read', signal, async (callSignal) => read(limit, callSignal));
    checkRows(rows, `${title}: read`);
    return rows;
  }

  /**
   * Removes rows.
   *
   * @throws WaitTimeoutError, any error from `remove`, or the signal's reason. The rows may still be removed,
   *   even later.
   */
  async remove(ids: readonly Id[], signal: AbortSignal): Promise<void> {
    const { remove } = this.#options;
    for (let start = 0; start < ids.length; start += maxIdsPerRemove) {
      const chunk = ids.slice(start, start + maxIdsPerRemove);
      await this.#call('remove', signal, (callSignal) => Promise.resolve(remove(chunk, callSignal)));
    }
  }

  async #call<Result>(
    label: string,
    signal: AbortSignal,
    call: (callSignal: AbortSignal) => Promise<Result>,
  ): Promise<Result> {
    const { title, timeoutMs } = this.#options;
    using wait = Wait.start(this.#runtime, { signal, timeoutMs }, `${title}: ${label}`);
    wait.setReason('no rows are lost. Check the database, or increase timeoutMs.');
    return await wait.race(inOwnContext(() => call(wait.signal)));
  }
}

function checkRows(rows: readonly OutboxRow[], label: string): void {
  if (!Array.isArray(rows) || !rows.every((row) => typeof row === 'object' && row !== null))
    throw new TypeError(
      `${label} must return an array of { id, value }. With pg, return the rows property of the result.`,
    );
  const ids = new Set<string>();
  for (const row of rows as readonly OutboxRow[]) {
    const { id } = row;
    checkOptions(row, ['id', 'value', 'options'], `${label}: row ${inspect(id)}`);
    if (!isId(id))
      throw new TypeError(
        `${label}: a row id must be a string of up to ${maxIdLength} characters, a safe integer or a bigint, got ${inspect(id)}`,
      );
    if (ids.has(String(id)))
      throw new TypeError(`${label}: two rows have the id ${id}. Row ids must be unique.`);
    ids.add(String(id));
  }
}

function isId(id: unknown): boolean {
  return typeof id === 'string'
    ? id.length <= maxIdLength
    : typeof id === 'bigint' || Number.isSafeInteger(id);
}
