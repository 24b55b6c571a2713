import { isDeepStrictEqual } from 'node:util';
import type { AbortOptions } from '../../base/abort-options.js';
import { toText } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import { mapInTurns } from '../../base/in-turns.js';
import { checkName } from '../../base/keys.js';
import { namedCall } from '../../base/name-call.js';
import { checkDelay, checkIntegerRange } from '../../base/numbers.js';
import type { PointInTime } from '../../base/runtime.js';
import { checkOptions, checkSignal, type Wait } from '../../base/wait.js';
import { commitExactlyOnceAcrossSessions, removeAllExactlyOnce } from '../../core/commit/exactly-once.js';
import { writeInOrder } from '../../core/commit/write-in-order.js';
import { checkRate, type Rate } from '../../core/rate-tokens/rate.js';
import { compare, type Compare, get, type Op, prefix, put, remove } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { readTogether } from '../../store/read/read-together.js';
import { scan } from '../../store/read/scan.js';
import { retry } from '../../store/request/retry.js';
import { enableLimits, type LimitOverrides, overridesIn } from '../limits/limits.js';
import {
  checkPauseVersion,
  type PauseInfo,
  pauseInfoIn,
  pauseOps,
  type PauseRequest,
  preparePause,
} from '../limits/pause.js';
import type { QueueContext } from '../model/context.js';
import { checkScope, type GroupFilter } from '../model/group-filter.js';
import { checkTime, groupToChange } from '../model/options.js';
import { decode, encode } from '../model/records.js';
import { expectedVersion, removeKey } from '../model/version.js';

/** Selects one group of a queue. */
export interface GroupScope extends AbortOptions {
  /**
   * The group. In a call that changes anything, an empty string or an explicit `undefined` is an error, so that a
   * missing tenant id never affects all tenants.
   *
   * @default the whole queue
   */
  readonly group?: string;
}

export interface PauseOptions extends GroupScope {
  /** The duration of the pause, in milliseconds. A negative one counts as 0. @default until `resume` */
  readonly forMs?: number | undefined;
  /**
   * The end of the pause, as a Date, a Temporal.Instant or ZonedDateTime, or in milliseconds since the Unix epoch.
   * Cannot be combined with `forMs`.
   */
  readonly until?: PointInTime | undefined;
}

/** Changes to the stored limits. An omitted limit stays as it is, and `null` restores the default from the code. */
export interface LimitChanges extends GroupScope {
  /** The maximum number of running jobs, from 1. To run none, use `pause`. */
  readonly concurrency?: number | null | undefined;
  /** How often jobs may start. */
  readonly rate?: Rate | null | undefined;
}

/** The overrides and the pause of a queue or group. Defaults from the code are not included. */
export interface StoredLimits extends LimitOverrides {
  readonly paused?: PauseInfo;
}

export interface StoredGroupLimits extends StoredLimits {
  readonly group: string;
}

/** Implements the methods of `Queue` that read and change limits. */
export class LimitControl {
  readonly #context: QueueContext;
  readonly #onGroup: (group: string | undefined) => void;

  /** @param onGroup called with a group whose limits have changed */
  constructor(context: QueueContext, onGroup: (group: string | undefined) => void) {
    this.#context = context;
    this.#onGroup = onGroup;
  }

  async pause(options: PauseOptions | undefined): Promise<void> {
    const { client, layout } = this.#context;
    const what = `${layout.title}: pause`;
    const { group, signal } = checkScope(options, what, ['forMs', 'until']);
    const end = checkPauseEnd(options ?? {}, client.runtime.wallNow(), what);
    const key = layout.pauseOf(group);
    const version = expectedVersion(options);
    await this.#write({ key, what, signal }, async (wait) => {
      const commit = async (): Promise<unknown> => {
        const guards = version === undefined ? [] : [await this.#pauseGuard(key, version, wait.signal)];
        const pause = await wait.race(preparePause(this.#context, { group, ...end }));
        const then = [...pauseOps(layout, [pause]), ...this.#limitOps(false)];
        // This runs even if the pause has ended by now, so that an outage is not reported as success.
        const { isDone } = await commitExactlyOnceAcrossSessions(client, { if: guards, then }, wait.signal);
        return isDone || commit();
      };
      // The lease of a short pause can expire during an outage.
      await retry(client.runtime, commit, {
        signal: wait.signal,
        shouldRetry: (error) => isConclaveError(error, 'NOT_FOUND'),
      });
    });
    if (group !== undefined || end.until < Infinity) this.#context.form.announceLimits?.(this.#context);
    this.#onGroup(group);
  }

  /** @throws ConflictError if the pause has another version already */
  async #pauseGuard(key: string, version: string, signal: AbortSignal): Promise<Compare> {
    const [kv] = (await this.#context.client.store.get(key, { signal })).kvs;
    checkPauseVersion(version, kv);
    return compare.modRevision(key, '=', kv?.modRevision ?? 0n);
  }

  async resume(options: GroupScope | undefined): Promise<void> {
    const { client, layout } = this.#context;
    const what = `${layout.title}: resume`;
    const scope = checkScope(options, what, []);
    const key = layout.pauseOf(scope.group);
    const version = expectedVersion(options);
    await this.#write({ key, what, signal: scope.signal }, ({ signal }) =>
      removeKey(client, { key, version, check: checkPauseVersion, also: this.#limitOps(true) }, signal),
    );
    this.#onGroup(scope.group);
  }

  async set(changes: LimitChanges): Promise<void> {
    const { layout } = this.#context;
    const what = `${layout.title}: setLimits`;
    const checked = checkChanges(changes, what);
    const group = groupToChange(changes, what);
    const call = { key: layout.overridesOf(group), what, signal: checkSignal(changes, what) };
    await this.#write(call, async (wait) => {
      while (!(await this.#tryToSet(group, checked, wait.signal))) wait.conflicts++;
    });
    this.#context.form.announceLimits?.(this.#context);
    this.#onGroup(group);
  }

  /** Runs a write in call order. The workers of format 1 would not see it, so such a queue is converted first. */
  #write(
    call: Parameters<typeof writeInOrder>[1],
    write: (wait: Wait) => Promise<unknown>,
  ): Promise<unknown> {
    const { client, form } = this.#context;
    return writeInOrder(client, call, async (wait) => {
      if (form.migration) await form.migration.convertIfOld(this.#context, wait.signal);
      return write(wait);
    });
  }

  #limitOps(deletesKey: boolean): readonly Op[] {
    return this.#context.form.limitOps?.(this.#context.layout, deletesKey) ?? [];
  }

  /** Keeps the fields that a newer version has added. @returns false after a concurrent change */
  async #tryToSet(group: string | undefined, changes: LimitChanges, signal: AbortSignal): Promise<boolean> {
    const { client, layout } = this.#context;
    const key = layout.overridesOf(group);
    const [kv] = (await client.store.get(key, { signal })).kvs;
    const before = (kv && decode(kv)) ?? {};
    const fields = Object.entries({ ...before, ...changes }).filter(([, value]) => value !== null);
    const after = Object.fromEntries(fields);
    if (isDeepStrictEqual(before, after)) return true;

    const isUnchanged = [compare.modRevision(key, '=', kv?.modRevision ?? 0n)];
    if (group !== undefined && fields.length === 0)
      return removeAllExactlyOnce(
        client,
        { if: isUnchanged, then: [remove(key)], also: this.#limitOps(kv !== undefined) },
        signal,
      );
    const then = [
      put(key, encode(after)),
      ...(group === undefined ? [] : [enableLimits(layout)]),
      ...this.#limitOps(false),
    ];
    return (await commitExactlyOnceAcrossSessions(client, { if: isUnchanged, then }, signal)).isDone;
  }

  async get(scope: GroupFilter): Promise<StoredLimits> {
    const { client, layout } = this.#context;
    const what = `${layout.title}: limits`;
    checkOptions(scope, ['group', 'signal'], what);
    const { group } = scope;
    if (group !== undefined) checkName(group, `${what}: group`);
    const signal = checkSignal(scope, what);
    client.closing.throwIfAborted();
    const reads = [get(layout.overridesOf(group)), get(layout.pauseOf(group))] as const;
    const { migration } = this.#context.form;
    // The keys of a group are the same in both formats.
    if (migration && group === undefined)
      await namedCall(what, migration.convertIfOld(this.#context, signal), signal);
    const { results } = await namedCall(what, readTogether(client.store, reads), signal);
    return storedLimits(results[0].kvs[0], results[1].kvs[0]);
  }

  async listGroups(options: AbortOptions): Promise<readonly StoredGroupLimits[]> {
    const { client, layout } = this.#context;
    const what = `${layout.title}: groupLimits`;
    checkOptions(options, ['signal'], what);
    const signal = checkSignal(options, what) ?? client.closing;
    client.closing.throwIfAborted();
    const groups = new Map<string, Partial<Record<'overrides' | 'paused', KeyValue>>>();
    for await (const page of scan(client.store, prefix(layout.groupLimits), { pageSize: 1_000, signal })) {
      for (const kv of page) {
        const { group, name } = layout.limitIn(toText(kv.key));
        if (name === 'overrides' || name === 'paused')
          groups.set(group, { ...groups.get(group), [name]: kv });
      }
    }
    return mapInTurns(client.runtime, groups, ([group, { overrides, paused }]) => ({
      group,
      ...storedLimits(overrides, paused),
    }));
  }
}

function storedLimits(overrides: KeyValue | undefined, pause: KeyValue | undefined): StoredLimits {
  return { ...overridesIn(overrides), ...(pause && { paused: pauseInfoIn(pause) }) };
}

function checkPauseEnd(
  { forMs, until }: PauseOptions,
  now: number,
  what: string,
): Omit<PauseRequest, 'group'> {
  if (forMs === undefined) return { until: checkTime(until, now, `${what}: until`) ?? Infinity };
  if (until !== undefined)
    throw new TypeError(`${what}: forMs and until are mutually exclusive. Pass only one of them.`);
  const ms = checkDelay(forMs, `${what}: forMs`, 'Pass it as until.');
  return { until: now + ms, forMs: ms };
}

/** Returns a copy that has only the limits that change. */
function checkChanges(changes: LimitChanges, what: string): LimitChanges {
  checkOptions(changes, ['group', 'concurrency', 'rate', 'signal'], what);
  const { concurrency, rate } = changes;
  if (concurrency === undefined && rate === undefined)
    throw new TypeError(`${what} requires concurrency or rate. Pass null to remove a stored limit.`);
  if (concurrency === 0)
    throw new RangeError(`${what}: concurrency must be at least 1, got 0. To start no jobs, call pause().`);
  if (concurrency !== undefined && concurrency !== null)
    checkIntegerRange(concurrency, `${what}: concurrency`);
  return {
    ...(concurrency !== undefined && { concurrency }),
    ...(rate !== undefined && { rate: rate === null ? null : checkRate(rate, `${what}: rate`) }),
  };
}
