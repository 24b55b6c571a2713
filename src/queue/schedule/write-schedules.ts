import type { Backlog } from '../../base/backlog.js';
import { isConclaveError } from '../../base/errors.js';
import { mapInTurns } from '../../base/in-turns.js';
import type { Wait } from '../../base/wait.js';
import { commitExactlyOnceAcrossSessions, removeAllExactlyOnce } from '../../core/commit/exactly-once.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { type Compare, compare, prefix, put, remove } from '../../store/model/operations.js';
import { ReadPacer } from '../../store/read/read-pacer.js';
import { type ScanPage, scanPage, type ScanPosition } from '../../store/read/scan.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import type { QueueContext } from '../model/context.js';
import { encode } from '../model/records.js';
import {
  nameIn,
  type ScheduleDefinition,
  scheduleIn,
  type ScheduleRecord,
  updatedSchedule,
} from './schedule.js';
import { SetTurn } from './set-turn.js';

export type Definitions = ReadonlyMap<string, ScheduleDefinition>;
type Entry<T> = readonly [name: string, T];

/** The number of schedules per read. */
export const pageSize = 500;

/** How the stored set compares with a list, at one revision. */
interface Difference {
  /** The schedules of the list that are stored as defined, in the order of the list. */
  readonly current: readonly Entry<ScheduleRecord>[];
  /** The other schedules of the list. */
  readonly outdated: readonly Entry<ScheduleDefinition>[];
  /** The keys of the schedules that are in the set, but not in the list. */
  readonly obsolete: readonly Uint8Array[];
}

/** The result of an attempt that met no conflict. */
interface Outcome {
  readonly isChanged: boolean;
}

interface ScheduleWrite {
  readonly key: string;
  readonly definition: ScheduleDefinition;
  readonly guards: readonly Compare[];
}

/** The reads and writes of one `scheduleAll` call. `set-turn.ts` explains how concurrent calls cooperate. */
export class SetReplacement {
  hasWritten = false;
  readonly #context: QueueContext;
  readonly #set: string;

  constructor(context: QueueContext, set: string) {
    this.#context = context;
    this.#set = set;
  }

  /** Writes until a read finds that the set equals the list. If the first read does, it needs no turn or session. */
  async run(list: Definitions, wait: Wait, backlog: Backlog): Promise<Difference['current']> {
    const turn = new SetTurn(this.#context, wait, backlog);
    try {
      for (;;) {
        const difference = await this.#compare(list, turn, wait.signal);
        if (!difference) continue;
        const { current, outdated, obsolete } = difference;
        if (outdated.length + obsolete.length === 0) return current;
        try {
          if (!turn.isAcquired) {
            await turn.acquire(this.#set, list);
            continue; // the previous turn may have changed the set
          }
        } catch (error) {
          // Over quota, etcd stores no turn, but still deletes.
          if (!isSpaceExceeded(error) || outdated.length > 0) throw error;
        }
        await this.#apply(difference, turn, wait);
      }
    } finally {
      turn.release();
    }
  }

  /** @returns undefined if a compaction or a restore removed the revision of the first page */
  async #compare(list: Definitions, turn: SetTurn, signal: AbortSignal): Promise<Difference | undefined> {
    const { client, layout } = this.#context;
    const keys = prefix(layout.schedules);
    const paging = { pageSize, pacer: new ReadPacer(client.store), signal };
    const found = new Map<string, ScheduleRecord>();
    const obsolete: Uint8Array[] = [];
    let revision = 0n;
    for (let position: ScanPosition | undefined = { from: keys.key }; position;) {
      const page: ScanPage | undefined = await scanPage(client.store, keys, position, {
        ...paging,
        revision,
      }).catch((error: unknown) => {
        if (isConclaveError(error, 'COMPACTED', 'FUTURE_REVISION')) return undefined;
        throw error;
      });
      if (!page) return undefined;
      ({ revision, next: position } = page);
      turn.advance();
      for (const kv of page.kvs) {
        const record = scheduleIn(kv);
        if (!record) continue;
        const name = nameIn(kv, layout.schedules);
        const definition = list.get(name);
        if (definition && updatedSchedule(record, definition, 0) === record) found.set(name, record);
        if (!definition && record.set === this.#set) obsolete.push(kv.key);
      }
    }
    const current: Entry<ScheduleRecord>[] = [];
    const outdated: Entry<ScheduleDefinition>[] = [];
    await mapInTurns(client.runtime, list, ([name, definition]) => {
      const record = found.get(name);
      if (record) current.push([name, record]);
      else outdated.push([name, definition]);
    });
    return { current, outdated, obsolete };
  }

  /** Deletes last, so that an interrupted call leaves a renamed schedule under both names instead of neither. */
  async #apply({ outdated, obsolete }: Difference, turn: SetTurn, wait: Wait): Promise<void> {
    const { client, layout } = this.#context;
    const { guards } = turn;
    const stores = await mapInTurns(client.runtime, outdated, ([name, definition]) => {
      const write = { key: layout.schedule(name), definition, guards };
      return () => tryStore(client, write, wait.signal);
    });
    const removals = obsolete.map((key) => () => this.#tryRemove(key, guards, wait.signal));
    for (const attempt of [...stores, ...removals]) {
      let outcome = await attempt();
      for (; !outcome && !(await turn.isLost()); outcome = await attempt()) wait.conflicts++;
      if (!outcome) {
        turn.release();
        return;
      }
      this.hasWritten ||= outcome.isChanged;
      turn.advance();
    }
  }

  /** Deletes a schedule if it still belongs to the set. @returns undefined after a conflict */
  async #tryRemove(
    key: Uint8Array,
    guards: readonly Compare[],
    signal: AbortSignal,
  ): Promise<Outcome | undefined> {
    const { client } = this.#context;
    const [kv] = (await client.store.get(key, { signal })).kvs;
    if (!kv || scheduleIn(kv)?.set !== this.#set) return { isChanged: false };
    const removal = { if: [...guards, compare.modRevision(key, '=', kv.modRevision)], then: [remove(key)] };
    return (await removeAllExactlyOnce(client, removal, signal)) ? { isChanged: true } : undefined;
  }
}

/**
 * Creates or updates one schedule. It reads the record just before the write, because every firing rewrites it.
 *
 * @returns undefined after a conflict
 */
export async function tryStore(
  client: ClientContext,
  { key, definition, guards }: ScheduleWrite,
  signal: AbortSignal,
): Promise<(Outcome & { readonly record: ScheduleRecord }) | undefined> {
  const [kv] = (await client.store.get(key, { signal })).kvs;
  const old = kv && scheduleIn(kv);
  const record = updatedSchedule(old, definition, client.runtime.wallNow());
  if (record === old) return { record, isChanged: false };
  const write = {
    if: [compare.modRevision(key, '=', kv?.modRevision ?? 0n), ...guards],
    then: [put(key, encode(record))],
  };
  const { isDone } = await commitExactlyOnceAcrossSessions(client, write, signal);
  return isDone ? { record, isChanged: true } : undefined;
}
