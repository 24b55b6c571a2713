import { toText } from '../../base/bytes.js';
import type { Rate } from '../../core/rate-tokens/rate.js';
import { compare, prefix, put, remove } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import type { Move } from '../model/batch.js';
import type { QueueLayout } from '../model/keys.js';
import { encode } from '../model/records.js';
import { merged, type Starts as RateStarts } from './starts.js';
import { fieldsIn, type LimitOverrides, overridesIn, validRate } from './limits.js';

/** Starts of a group. Their `perMs` is 0 under an override. */
export interface Starts extends RateStarts {
  /** They have left the window of the connected workers, and are kept for `perMs` in case their worker returns. */
  readonly isRetained: boolean;
}

/** The keys under a group's `limitsOf`, at one revision. */
export interface GroupLimitState {
  readonly overrides: LimitOverrides;
  /** The mod revision of the overrides, or 0 if there are none. */
  readonly overridesRevision: bigint;
  readonly pause: KeyValue | undefined;
  /** The recent starts, oldest first. Only the limit keeper drops them. */
  readonly starts: readonly Starts[];
  /** The mod revision of the log of starts, or 0 if there is none. */
  readonly logRevision: bigint;
  /** The slots that have a token, each with the id of the job that reserved it, or undefined once it is spent. */
  readonly tokens: ReadonlyMap<number, string | undefined>;
  /** The `groupRate` of the worker that started the latest job. */
  readonly workerRate: Rate | undefined;
  /** How long the starts are kept while no worker has a `groupRate`, because such workers may only be offline. */
  readonly keepMs: number;
}

export function groupLimitStateIn(layout: QueueLayout, kvs: Iterable<KeyValue>): GroupLimitState {
  const byName = new Map([...kvs].map((kv) => [layout.limitIn(toText(kv.key)).name, kv]));
  const overrides = byName.get('overrides');
  const log = byName.get('starts');
  const logged = fieldsIn(log);
  const starts = log ? startsIn(logged, log.modRevision) : [];
  const stored = overridesIn(overrides);
  const tokens = new Map<number, string | undefined>();
  let { groupRate } = logged;
  for (const [name, kv] of byName) {
    if (!/^token-\d+$/.test(name)) continue;
    const { id, at, groupRate: ofWorker } = fieldsIn(kv);
    tokens.set(Number(name.slice('token-'.length)), typeof id === 'string' ? id : undefined);
    if (typeof at !== 'number') continue;
    const perMs = stored.rate ? 0 : (validRate(ofWorker)?.perMs ?? 0);
    starts.push({ count: 1, revision: kv.modRevision, at, perMs, isRetained: false });
    groupRate = ofWorker;
  }
  const workerRate = validRate(groupRate);
  return {
    overrides: stored,
    overridesRevision: overrides?.modRevision ?? 0n,
    pause: byName.get('paused'),
    starts: starts.sort((a, b) => Number(a.revision - b.revision)),
    logRevision: log?.modRevision ?? 0n,
    tokens,
    workerRate,
    keepMs: workerRate?.perMs ?? (typeof logged['keepMs'] === 'number' ? logged['keepMs'] : 0),
  };
}

/** @param latest no start is later, even if the log was copied from a cluster with higher revisions */
function startsIn(log: Readonly<Record<string, unknown>>, latest: bigint): Starts[] {
  const isEntry = (entry: unknown): entry is readonly [number, number, number] =>
    Array.isArray(entry) && entry.length === 3 && entry.every(Number.isInteger);
  const list = (name: string): readonly unknown[] => (Array.isArray(log[name]) ? log[name] : []);
  const current = list('starts').filter(isEntry);
  const windows = list('windows');
  const defaultMs = validRate(log['groupRate'])?.perMs ?? 0;
  return [...current, ...list('retained').filter(isEntry)].map(([count, revision, at], i) => ({
    count,
    revision: revision < latest ? BigInt(revision) : latest,
    at,
    perMs: typeof windows[i] === 'number' ? windows[i] : defaultMs,
    isRetained: i >= current.length,
  }));
}

/** Returns the fields that `startsIn` reads. */
function startsFields(starts: readonly Starts[], groupRate: Rate | undefined): object {
  const entryOf = ({ count, revision, at }: Starts): number[] => [count, Number(revision), at];
  const current = merged(starts.filter(({ isRetained }) => !isRetained));
  const retained = merged(starts.filter(({ isRetained }) => isRetained));
  const windows = [...current, ...retained].map(({ perMs }) => perMs);
  return {
    starts: current.map(entryOf),
    ...(retained.length > 0 && { retained: retained.map(entryOf) }),
    ...(windows.some((perMs) => perMs !== (groupRate?.perMs ?? 0)) && { windows }),
  };
}

/** Returns the starts that count against a rate. */
export function startsUnder(starts: readonly Starts[], rate: Rate): readonly Starts[] {
  return starts.filter(({ isRetained, perMs }) => !isRetained || perMs <= rate.perMs);
}

export function countOf(starts: readonly Starts[], rate: Rate): number {
  return startsUnder(starts, rate).reduce((sum, { count }) => sum + count, 0);
}

/** Checks whether the stored starts and the reserved tokens leave no token free. */
export function isExhausted({ starts, tokens }: GroupLimitState, rate: Rate): boolean {
  return countOf(starts, rate) + [...tokens.values()].filter((id) => id !== undefined).length >= rate.max;
}

/** Checks whether the starts were recorded with a default that is stricter than that of any current worker. */
export function hasObsoleteRate(
  { overrides, starts, workerRate }: GroupLimitState,
  groupRate: Rate | undefined,
): boolean {
  if (overrides.rate || starts.length === 0 || !workerRate) return false;
  if (!groupRate || workerRate.max < groupRate.max) return true;
  return countOf(starts, workerRate) > countOf(starts, groupRate);
}

export function hasRateKeys({ logRevision, tokens }: GroupLimitState): boolean {
  return logRevision > 0n || tokens.size > 0;
}

export function reservedToken(id: string): string {
  return encode({ id });
}

export function spentToken(at: number, groupRate: Rate | undefined): string {
  return encode({ at: Math.ceil(at), groupRate });
}

/** What a group's rate keys are to contain. */
export interface RateUpdate {
  readonly group: string;
  /** The keys as they were read at `revision`. */
  readonly state: GroupLimitState;
  readonly revision: bigint;
  readonly starts: readonly Starts[];
  /** The ids of the jobs that have a reserved token, by slot. */
  readonly reserved: ReadonlyMap<number, string>;
  /** The default for processes that have none. */
  readonly groupRate: Rate | undefined;
}

/**
 * Moves the spent tokens into the log, and writes the reserved ones. A concurrent claim that spends a token
 * is no conflict, because that token is counted either way.
 */
export function updateRateKeys(layout: QueueLayout, update: RateUpdate): Move {
  const { group, state, revision, starts, reserved, groupRate } = update;
  const log = layout.startsOf(group);
  const keepMs = groupRate || state.keepMs === 0 ? undefined : state.keepMs;
  const added = [...reserved].filter(([slot, id]) => state.tokens.get(slot) !== id);
  const dropped = [...state.tokens.keys()].filter((slot) => !reserved.has(slot));
  return {
    if: [
      compare.modRevision(log, '=', state.logRevision),
      compare.createRevision(prefix(layout.limitsOf(group)), '<', revision + 1n),
    ],
    then: [
      starts.length + reserved.size === 0
        ? remove(log)
        : put(log, encode({ ...startsFields(starts, groupRate), groupRate, keepMs })),
      ...added.map(([slot, id]) => put(layout.tokenOf(group, slot), reservedToken(id))),
      ...dropped.map((slot) => remove(layout.tokenOf(group, slot))),
    ],
  };
}
