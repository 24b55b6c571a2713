import { abortableWrites } from '../../base/abort-options.js';
import { toText } from '../../base/bytes.js';
import { chunks } from '../../base/collections.js';
import { isConclaveError } from '../../base/errors.js';
import { checkDuration } from '../../base/numbers.js';
import { checkOptions, checkSignal, raceSignal } from '../../base/wait.js';
import { get, prefix, txn } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { ReadPacer } from '../../store/read/read-pacer.js';
import { scan } from '../../store/read/scan.js';
import { fastBackoff, isUnavailableOrUnknown, retry } from '../../store/request/retry.js';
import { jobsPerTransaction, type Move } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import type { GroupFilter } from '../model/group-filter.js';
import { idIn } from '../model/lane.js';
import { locate } from '../model/locate.js';
import { isWaiting, type JobLocation, nextRunIn, waitingAt, withBody } from '../model/location.js';
import { groupToChange } from '../model/options.js';
import { transition } from '../model/transition.js';
import { GroupReader } from '../read/group-reader.js';
import type { GroupScope } from './limits.js';

export interface ClearOptions extends GroupScope {
  /**
   * Removes only jobs that were enqueued at least this many milliseconds ago, by the clock of the enqueuing
   * process.
   *
   * @default 0 (all waiting jobs)
   */
  readonly olderThanMs?: number | undefined;
}

/** The removal of a waiting job or of a pending next run. */
interface Removal {
  readonly id: string;
  readonly isNextRun: boolean;
  readonly group: string | undefined;
  readonly move: Move;
}

/** How many times to follow a job that moves while it is being removed. */
const maxRetries = 3;

/**
 * Implements `Queue.clear`. It only deletes, so it can empty a queue that has filled etcd.
 *
 * @param onGroup called with each group that may have a free slot
 */
export async function clear(
  context: QueueContext,
  options: ClearOptions,
  onGroup: (group: string) => void,
): Promise<number> {
  const { client, layout } = context;
  const what = `${layout.title}: clear`;
  checkOptions(options, ['group', 'olderThanMs', 'signal'], what);
  const group = groupToChange(options, what);
  const olderThanMs = checkDuration(options.olderThanMs ?? 0, `${what}: olderThanMs`);
  const signal = checkSignal(options, what);
  const latest = olderThanMs === 0 ? Infinity : client.runtime.wallNow() - olderThanMs;
  const clearing = new Clearing(context, { group, latest, signal }, onGroup);
  await abortableWrites(
    { signal, what },
    () => clearing.hasSent,
    () => raceSignal(clearing.run(), signal),
  );
  return clearing.count;
}

class Clearing {
  count = 0;
  hasSent = false;
  readonly #context: QueueContext;
  readonly #bodies: ReadPacer;
  /** Set if only one group is cleared. */
  readonly #reader: GroupReader | undefined;
  /** The keys of the grouped jobs that were kept, whose bodies a second scan need not read. */
  readonly #kept = new Set<string>();
  readonly #latest: number;
  readonly #signal: AbortSignal | undefined;
  readonly #onGroup: (group: string) => void;

  /** @param options jobs that were enqueued after the wall-clock time `latest` are kept */
  constructor(
    context: QueueContext,
    { group, latest, signal }: GroupFilter & { readonly latest: number },
    onGroup: (group: string) => void,
  ) {
    this.#context = context;
    this.#bodies = new ReadPacer(context.client.store);
    this.#reader =
      group === undefined ? undefined : new GroupReader(context.client.store, context.layout, group);
    this.#latest = latest;
    this.#signal = signal;
    this.#onGroup = onGroup;
  }

  /** Sends no write after the signal aborts. */
  async run(): Promise<void> {
    const { layout } = this.#context;
    const grouped = this.#reader ? layout.group(this.#reader.group).prefix : layout.grouped;
    // In this order, a job that advances is found in its next state, and dependents are removed before the
    // removal of their dependencies could dead-letter them.
    for (const start of [layout.held, layout.delayed, grouped]) await this.#clearAt(start);
    await this.#clearReady();
    // A ready job moves back to its group's lane if a limit holds it back, for example right after a pause.
    const before = this.count;
    await this.#clearAt(grouped);
    if (this.count > before) await this.#clearReady();
  }

  async #clearAt(start: string): Promise<void> {
    const pageSize = this.#reader?.pageSizeAt(start) ?? jobsPerTransaction;
    this.#throwIfStopped();
    for await (const page of scan(this.#context.client.store, prefix(start), { pageSize })) {
      const unseen = page.filter(({ key }) => !this.#kept.has(toText(key)));
      const own = this.#reader ? await this.#reader.filter(unseen) : unseen;
      for (const some of chunks(own, jobsPerTransaction)) await this.#clear(some);
      this.#throwIfStopped();
    }
  }

  async #clearReady(): Promise<void> {
    if (!this.#reader) return this.#clearAt(this.#context.layout.ready.prefix);
    const { ids } = await this.#reader.slots();
    for (const some of chunks(ids, jobsPerTransaction))
      await this.#remove(await readable(some.map((id) => this.#locateRemoval(id, false))));
  }

  #throwIfStopped(): void {
    this.#context.client.closing.throwIfAborted();
    this.#signal?.throwIfAborted();
  }

  async #clear(page: readonly KeyValue[]): Promise<void> {
    const { layout } = this.#context;
    const reads = page.map(({ key }) => [get(layout.job(idIn(toText(key))))]);
    const results = await this.#bodies.readAll(reads);
    await this.#remove(await readable(page.map((kv, i) => this.#removalAt(kv, results[i]?.kvs[0]))));
  }

  async #remove(found: readonly Removal[]): Promise<void> {
    let removals = found;
    for (let retries = 0; removals.length > 0; retries++) {
      const moved = await this.#commit(removals);
      if (retries === maxRetries) return;
      removals = await readable(moved.map(({ id, isNextRun }) => this.#locateRemoval(id, isNextRun)));
    }
  }

  async #removalAt(kv: KeyValue, body: KeyValue | undefined): Promise<Removal | undefined> {
    const key = toText(kv.key);
    if (nextRunIn(kv)) return this.#locateRemoval(idIn(key), true);
    const location = waitingAt(this.#context.layout, key, kv);
    const removal = location && this.#removal(withBody(location, body), false);
    if (!removal && location?.state === 'grouped') this.#kept.add(key);
    return removal;
  }

  async #locateRemoval(id: string, isNextRun: boolean): Promise<Removal | undefined> {
    return this.#removal((await locate(this.#context, id)).location, isNextRun);
  }

  /** The move compares what was read, so it spares a job that has changed its group since. */
  #removal(from: JobLocation, isNextRun: boolean): Removal | undefined {
    const { layout } = this.#context;
    const { id, nextRun } = from;
    const routing = isNextRun ? nextRun?.body : isWaiting(from) ? from.routing : undefined;
    if (this.#reader && routing?.group !== this.#reader.group) return undefined;
    if (isNextRun) {
      if (!nextRun || nextRun.body.enqueuedAt > this.#latest) return undefined;
      return { id, isNextRun, group: undefined, move: transition(layout, { cause: 'dropNextRun', from }) };
    }
    if (!isWaiting(from) || (from.body?.enqueuedAt ?? 0) > this.#latest) return undefined;
    const move = transition(layout, { cause: 'clear', from, to: { kind: 'absent' } });
    return { id, isNextRun, group: from.routing.group, move };
  }

  /** @returns the removals whose jobs had moved */
  async #commit(removals: readonly Removal[]): Promise<readonly Removal[]> {
    const { store, runtime, closing } = this.#context.client;
    this.#signal?.throwIfAborted();
    this.hasSent = true;
    const then = removals.map(({ move }) => txn(move));
    const request = { isRepeated: false };
    const result = await retry(runtime, () => store.deduplicatedTxn({ then }), {
      backoff: fastBackoff,
      shouldRetry: (error) => {
        request.isRepeated ||= isConclaveError(error, 'OUTCOME_UNKNOWN');
        return (
          request.isRepeated && isUnavailableOrUnknown(error) && !closing.aborted && !this.#signal?.aborted
        );
      },
    });
    for (const group of new Set(removals.flatMap(({ group }) => group ?? []))) this.#onGroup(group);
    // After a lost response, a failed comparison may mean that the first request removed the job.
    const moved =
      request.isRepeated || !result ? [] : removals.filter((_, i) => !result.responses[i]?.succeeded);
    this.count += removals.length - moved.length;
    return moved;
  }
}

/** Skips the jobs that a newer version of Conclave wrote, because this version may not know all their keys. */
async function readable(removals: readonly Promise<Removal | undefined>[]): Promise<readonly Removal[]> {
  const skipNewer = (error: unknown): undefined => {
    if (!isConclaveError(error, 'CONFLICT')) throw error;
  };
  return (await Promise.all(removals.map((each) => each.catch(skipNewer)))).flatMap((each) => each ?? []);
}
