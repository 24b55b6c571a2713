/**
 * Lets one `scheduleAll` call at a time write the schedules of a queue.
 *
 * A set can exceed one transaction, so it is written in batches, and calls that interleave would
 * delete each other's schedules. A mutex would let a paused process block every startup, and would pass through
 * all replicas of a deploy although they have the same list. A call that has something to change therefore queues
 * a turn, which differs from a lock's ticket in two ways:
 *
 * - Its key is a digest of the list. Calls with the same list share it: one writes, and the others wait.
 * - Any waiter deletes the oldest turn if its owner has stopped renewing it. That is safe, because every write
 *   compares the turn. The owner queues again if it resumes.
 *
 * Turns are per queue, because two sets can claim the same name. They do not exclude `schedule` or
 * `unschedule`, so only a read of the whole set proves that a call has succeeded.
 */
import { createHash } from 'node:crypto';
import type { Backlog } from '../../base/backlog.js';
import { toText } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import { mapInTurns } from '../../base/in-turns.js';
import { stringifyDeep } from '../../base/json.js';
import { Wait } from '../../base/wait.js';
import { commitInSession } from '../../core/commit/exactly-once.js';
import { type Compare, compare, type Op, prefix, put, remove } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import type { KeySnapshot } from '../../store/watch/key-source.js';
import type { QueueContext } from '../model/context.js';

const renewalMs = 500;
/** How long a turn may go without a renewal. Each further `acquire` adds as much, so that slow calls finish too. */
const stallMs = 2_000;

/** The turn of one call. */
export class SetTurn {
  readonly #context: QueueContext;
  readonly #wait: Wait;
  readonly #backlog: Backlog;
  /** The turn that this call created. It may still be queued, or may have been deleted. */
  #own: { readonly key: string; readonly exists: Compare } | undefined;
  #patienceMs = 0;
  #renewedAt = 0;

  constructor(context: QueueContext, wait: Wait, backlog: Backlog) {
    this.#context = context;
    this.#wait = wait;
    this.#backlog = backlog;
  }

  /** Whether `acquire` gave this call the turn. It may have been lost since. */
  get isAcquired(): boolean {
    return this.#own !== undefined;
  }

  /** The comparisons that every write needs. Empty without a turn. */
  get guards(): readonly Compare[] {
    return this.#own ? [this.#own.exists] : [];
  }

  /** Waits until this call has the oldest turn, or until the turn for its list is gone. */
  async acquire(set: string, list: Iterable<unknown>): Promise<void> {
    const { client, layout } = this.#context;
    const hash = createHash('sha256').update(stringifyDeep(set));
    await mapInTurns(client.runtime, list, (entry) => hash.update(stringifyDeep(entry)));
    const key = layout.scheduleTurns + hash.digest('hex').slice(0, 32);
    this.#patienceMs += stallMs;
    await this.#create(key);
    if (!(await this.#untilFirst(key))) this.release();
  }

  /** Records progress, which restarts the timeout of the call and keeps other calls from deleting its turn. */
  advance(): void {
    this.#backlog.advance();
    const now = this.#context.client.runtime.now();
    if (now - this.#renewedAt < renewalMs) return;
    this.#renewedAt = now;
    if (this.#own) this.#send(put(this.#own.key, '', { ignoreLease: true }));
  }

  /** Deletes the turn in the background. If that fails, the next call that writes deletes it. */
  release(): void {
    if (this.#own) this.#send(remove(this.#own.key));
    this.#own = undefined;
  }

  async #create(key: string): Promise<void> {
    const { client } = this.#context;
    const session = await this.#wait.race(client.session());
    const creation = {
      if: [compare.createRevision(key, '=', 0n)],
      then: [put(key, '', { lease: session.leaseId })],
    };
    try {
      const { isDone, revision } = await client.track(commitInSession(session, creation, this.#wait.signal));
      if (isDone) this.#own = { key, exists: compare.createRevision(key, '=', revision) };
      this.#renewedAt = client.runtime.now();
    } catch (error) {
      if (!isConclaveError(error, 'SESSION_LOST')) throw error;
    }
  }

  /** @returns false if the turn was deleted first. A call that shares the turn of another always waits for that. */
  async #untilFirst(key: string): Promise<boolean> {
    const { client, layout } = this.#context;
    const { signal } = this.#wait;
    for (;;) {
      const { header, kvs } = await client.store.get(prefix(layout.scheduleTurns), { signal });
      // Turns can share a revision, and the sort of etcd is not stable.
      const turns = kvs.toSorted((a, b) => Number(a.createRevision - b.createRevision));
      const index = turns.findIndex((kv) => toText(kv.key) === key);
      if (index < 0) return false;
      const awaited = turns[this.#own ? index - 1 : index];
      if (!awaited) return true;
      const [first = awaited] = turns;
      if (await this.#backlog.runCallback(() => this.#untilDeleted(awaited, header.revision))) {
        if (!this.#own) return false;
      } else await this.#evictIfUnchanged(first);
    }
  }

  async #evictIfUnchanged({ key, modRevision }: KeyValue): Promise<void> {
    const eviction = { if: [compare.modRevision(key, '=', modRevision)], then: [remove(key)] };
    await this.#context.client.store.txn(eviction, { signal: this.#wait.signal }).catch((error: unknown) => {
      if (!isConclaveError(error, 'OUTCOME_UNKNOWN')) throw error;
    });
  }

  /** @returns false if the turn still exists after `#patienceMs` */
  async #untilDeleted(turn: KeyValue, revision: bigint): Promise<boolean> {
    const { client, layout } = this.#context;
    const { signal } = this.#wait;
    const patience = Wait.start(client.runtime, { timeoutMs: this.#patienceMs, signal }, layout.title);
    const isGone = ({ kv }: KeySnapshot): boolean => kv?.createRevision !== turn.createRevision;
    try {
      await client.views.keyView(toText(turn.key)).until({ revision, kv: turn }, isGone, patience.ended);
      return true;
    } catch (error) {
      if (!patience.isOwnTimeout(error)) throw error;
      return false;
    } finally {
      patience.end();
    }
  }

  #send(op: Op): void {
    this.#context.client.store.txn({ if: this.guards, then: [op] }).catch(() => {});
  }
}
