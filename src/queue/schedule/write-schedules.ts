import type { Backlog } from '../../base/backlog.js';
import { isConclaveError } from '../../base/errors.js';
import { mapInTurns } from '../../base/in-turns.js';
import type { Wait } from '../../base/wait.js';
import { commitExactlyOnceAcrossSessions, removeAllExactlyOnce } from '../../core/commit/exactly-once.js';
import { compare, put, remove, txn, type TxnOp } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { Footprint } from '../../store/request/footprint.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import { firstPut, maxBatchOps } from '../../store/request/txn-limit.js';
import type { Move } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import { encode } from '../model/records.js';
import { type ScheduleDefinition, scheduleIn, type ScheduleRecord, updatedSchedule } from './schedule.js';
import { SetTurn } from './set-turn.js';
import type { ScheduleSnapshot } from './snapshot.js';

export type Definitions = ReadonlyMap<string, ScheduleDefinition>;
type Entry = readonly [name: string, record: ScheduleRecord];
/** The keys to change, each with its new definition, or with undefined if it is to be deleted. */
type Changes = Map<string, ScheduleDefinition | undefined>;

/** About the size of the largest schedule, so that no batch takes longer than that, and its writer appears stalled. */
const maxBatchBytes = 400_000;

/** The reads and writes of one `scheduleAll` call. `set-turn.ts` explains how concurrent calls cooperate. */
export class SetReplacement {
  hasWritten = false;
  readonly #context: QueueContext;
  readonly #snapshot: ScheduleSnapshot;
  readonly #set: string;
  readonly #oldestRead: number;
  /** The error of a deletion whose outcome is unknown. It can still be applied, unless the call succeeds. */
  #unknownOutcome: Error | undefined;

  constructor(context: QueueContext, snapshot: ScheduleSnapshot, set: string) {
    this.#context = context;
    this.#snapshot = snapshot;
    this.#set = set;
    this.#oldestRead = snapshot.nextRead;
  }

  /** Writes until a read finds that the set equals the list. If the first read does, it needs no turn or session. */
  async run(list: Definitions, wait: Wait, backlog: Backlog): Promise<readonly Entry[]> {
    const turn = new SetTurn(this.#context, wait, backlog);
    try {
      for (;;) {
        await this.#snapshot.refresh(this.#oldestRead, wait.signal, () => turn.advance());
        const { current, outdated, obsolete } = await this.#compare(list);
        if (outdated.size + obsolete.size === 0) return current;
        this.#snapshot.invalidate();
        try {
          if (!turn.isAcquired) {
            await turn.acquire(this.#set, list);
            continue; // the previous turn may have changed the set
          }
        } catch (error) {
          // Over quota, etcd stores no turn, but still deletes.
          if (!isSpaceExceeded(error) || outdated.size > 0) throw error;
        }
        // Deletes last, so that an interrupted call leaves a renamed schedule under both names instead of neither.
        const hasTurn =
          (await this.#apply(outdated, turn, wait)) && (await this.#apply(obsolete, turn, wait));
        if (!hasTurn) turn.release();
      }
    } catch (error) {
      throw this.#unknownOutcome ?? error;
    } finally {
      turn.release();
    }
  }

  async #compare(list: Definitions): Promise<{ current: Entry[]; outdated: Changes; obsolete: Changes }> {
    const { client, layout } = this.#context;
    const current: Entry[] = [];
    const outdated: Changes = new Map();
    const obsolete: Changes = new Map(this.#snapshot.keysIn(this.#set).map((key) => [key, undefined]));
    await mapInTurns(client.runtime, list, ([name, definition]) => {
      const key = layout.schedule(name);
      const kv = this.#snapshot.get(key);
      const record = kv && scheduleIn(kv);
      if (record && updatedSchedule(record, definition, 0) === record) current.push([name, record]);
      else outdated.set(key, definition);
      obsolete.delete(key);
    });
    return { current, outdated, obsolete };
  }

  /**
   * Each change of a batch succeeds or fails on its own, because every firing rewrites its schedule. Those that are not
   * known to have succeeded are read again, and join the next batch.
   *
   * @returns false if the turn was lost
   */
  async #apply(changes: Changes, turn: SetTurn, wait: Wait): Promise<boolean> {
    for (let unconfirmed: string[] = []; changes.size > 0;) {
      const { size } = changes;
      const batch = this.#nextBatch(changes);
      if (unconfirmed.some((key) => batch.has(key))) wait.conflicts++;
      const applied = await this.#commit([...batch.values()], turn, wait.signal);
      if (!applied) return false;
      for (const [i, key] of [...batch.keys()].entries()) if (applied[i]) changes.delete(key);
      unconfirmed = [...batch.keys()].filter((key) => changes.has(key));
      if (changes.size < size) turn.advance();
      if (unconfirmed.length > 0) await this.#snapshot.reread(unconfirmed, wait.signal);
    }
    return true;
  }

  /** Plans the leading changes from the snapshot, and drops those that it shows to be unnecessary. */
  #nextBatch(changes: Changes): Map<string, TxnOp> {
    const batch = new Map<string, TxnOp>();
    let bytes = 0;
    for (const [key, definition] of changes) {
      const kv = this.#snapshot.get(key);
      const move = definition
        ? planWrite({ key, kv }, definition, this.#context.client.runtime.wallNow()).move
        : this.#planRemoval(kv);
      if (!move) {
        changes.delete(key);
        continue;
      }
      const op = txn(move);
      bytes += Math.max(Footprint.of(op).bytes, kv?.value.length ?? 0); // the old value may be read again
      if (batch.size === maxBatchOps || (batch.size > 0 && bytes > maxBatchBytes)) break;
      batch.set(key, op);
    }
    return batch;
  }

  #planRemoval(kv: KeyValue | undefined): Move | undefined {
    if (!kv || scheduleIn(kv)?.set !== this.#set) return undefined;
    return { if: [compare.modRevision(kv.key, '=', kv.modRevision)], then: [remove(kv.key)] };
  }

  /** @returns whether each operation succeeded, as far as that is known, or undefined if the turn was lost */
  async #commit(
    ops: readonly TxnOp[],
    turn: SetTurn,
    signal: AbortSignal,
  ): Promise<readonly boolean[] | undefined> {
    if (ops.length === 0) return [];
    const { client } = this.#context;
    const request = { if: turn.guards, then: ops };
    // Over quota, no receipt settles a lost response.
    const rereadIfUnknown = (error: unknown): true => {
      if (!isConclaveError(error, 'OUTCOME_UNKNOWN')) throw error;
      this.#unknownOutcome = error;
      return true;
    };
    const { isDone, responses = [] } = firstPut(ops)
      ? await commitExactlyOnceAcrossSessions(client, request, signal)
      : { isDone: await removeAllExactlyOnce(client, request, signal).catch(rereadIfUnknown) };
    if (!isDone) return undefined;
    this.hasWritten = true;
    return responses.map((response) => response.kind === 'txn' && response.succeeded);
  }
}

/** Plans to create or update the schedule that was read as `kv`. There is no move if it is stored as defined. */
export function planWrite(
  { key, kv }: { readonly key: string; readonly kv: KeyValue | undefined },
  definition: ScheduleDefinition,
  now: number,
): { readonly record: ScheduleRecord; readonly move?: Move } {
  const old = kv && scheduleIn(kv);
  const record = updatedSchedule(old, definition, now);
  if (record === old) return { record };
  const isUnchanged = compare.modRevision(key, '=', kv?.modRevision ?? 0n);
  return { record, move: { if: [isUnchanged], then: [put(key, encode(record))] } };
}
