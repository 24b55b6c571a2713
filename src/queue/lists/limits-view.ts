import { toText } from '../../base/bytes.js';
import { compareStrings } from '../../base/collections.js';
import { SortedList } from '../../base/sorted-list.js';
import type { Rate } from '../../core/rate-tokens/rate.js';
import type { KeyValue } from '../../store/model/results.js';
import { type LimitOverrides, overridesIn } from '../limits/limits.js';
import { pauseEndIn } from '../limits/pause.js';
import type { RevisionClock } from '../limits/revision-clock.js';
import type { Starts } from '../limits/starts.js';
import { ifReadable } from '../model/if-readable.js';
import { encode } from '../model/records.js';
import type { ListKeys } from './keys.js';
import { logIn, netStarts, noteIn } from './starts.js';
import { type Admitted, countedIn, overrideRevisions, queueScope } from './terms.js';

/** The clock skew of a timed pause that is not corrected, as for delayed jobs. */
const toleranceMs = 1_000;

/** The limits of the queue or of one group, and what counts against its rate. Its times are monotonic. */
export class Scope {
  readonly name: string;
  overrides: LimitOverrides = {};
  /** The mod revision of the overrides, or 0. */
  revision = 0;
  pause: { readonly modRevision: bigint; readonly endsAt: number } | undefined;
  /** Undefined if the key does not exist. */
  log: readonly Starts[] | undefined;
  /** Its entries in each note, by key. */
  notes: Map<string, readonly Starts[]> | undefined;
  /** The starts in the log and the notes, each with the time from which it counts. */
  starts: readonly (Starts & { readonly since: number })[] = [];
  /** The jobs in offers that will count against its rate. */
  reserved = 0;
  /** When no start counts any longer. It is Infinity without a log or note. */
  expiresAt: number = Infinity;
  /** Set while no worker's rate lets the group start a job: when that may change. */
  parkedUntil: number | undefined;

  constructor(name: string) {
    this.name = name;
  }

  /** Counts the starts in the window of a rate. @returns also when the first leaves it, or Infinity */
  usage({ perMs }: Rate, now: number): { readonly count: number; readonly until: number } {
    const usage = { count: 0, until: Infinity };
    for (const start of this.starts) {
      const until = start.since + Math.min(perMs, start.perMs);
      if (until <= now) continue;
      usage.count += start.count;
      usage.until = Math.min(usage.until, until);
    }
    return usage;
  }
}

/** The stored limits and the recent starts of a view. The planner never has to visit a group that they hold back. */
export class LimitsView {
  readonly queue: Scope = new Scope(queueScope);
  /** The scopes that have entries in each note, by key, oldest first. */
  readonly notes: Map<string, { readonly revision: bigint; readonly scopes: readonly string[] }> = new Map();
  readonly byPauseEnd: SortedList<Scope> = new SortedList(by(({ pause }) => pause?.endsAt ?? 0));
  readonly byExpiry: SortedList<Scope> = new SortedList(by(({ expiresAt }) => expiresAt));
  /** Since when the queue's overrides have only shown that other limits may exist, although none does. */
  unusedSince: number | undefined;
  /** The longest window among the `groupRate` options of the workers. */
  groupWindowMs = 0;
  readonly #keys: ListKeys;
  readonly #clock: RevisionClock;
  readonly #onGroup: (group: string) => void;
  /** The create revisions of all keys for which `ListKeys.isLimit` holds. */
  readonly #created = new Map<string, bigint>();
  readonly #groups = new Map<string, Scope>();
  readonly #parked = new SortedList<Scope>(by(({ parkedUntil = 0 }) => parkedUntil));
  /** The highest `max` among those options, or Infinity if a worker has none. */
  #groupMax = Infinity;
  #hasEmptyOverrides = false;

  /** @param onGroup called when a group has a new concurrency, or `holdsBack` a new result */
  constructor(keys: ListKeys, clock: RevisionClock, onGroup: (group: string) => void) {
    this.#keys = keys;
    this.#clock = clock;
    this.#onGroup = onGroup;
  }

  /** When a group may next leave those that its rate holds back. */
  get parkedUntil(): number {
    return this.#parked.values().next().value?.parkedUntil ?? Infinity;
  }

  /** When the next timed pause ends. */
  get pausedUntil(): number {
    return this.byPauseEnd.values().next().value?.pause?.endsAt ?? Infinity;
  }

  get hasKeys(): boolean {
    return this.#created.size > 0;
  }

  /** Counts the keys of limits that already existed at a revision. */
  countKeysUpTo(revision: bigint): number {
    return this.#created.values().reduce((count, created) => count + Number(created <= revision), 0);
  }

  scope(name: string): Scope | undefined {
    return name === queueScope ? this.queue : this.#groups.get(name);
  }

  /** Checks whether no worker may start a job of a group, however few are running. */
  holdsBack(group: string): boolean {
    const scope = this.#groups.get(group);
    return (scope?.pause ?? scope?.parkedUntil) !== undefined;
  }

  /** Checks whether the claim of an offer would pass its comparisons. */
  allows(offer: Admitted): boolean {
    const { pause, revision } = this.queue;
    if (pause || revision !== (offer.terms?.revision ?? 0)) return false;
    const isCurrent = ([group, expected]: readonly [string, number]): boolean =>
      !this.#groups.get(group)?.pause && (this.#groups.get(group)?.revision ?? 0) === expected;
    return revision === 0 || overrideRevisions(offer).entries().every(isCurrent);
  }

  /** Returns the starts of a scope that still count, from its log and some of its notes. */
  startsIn({ log = [], notes }: Scope, noteKeys: Iterable<string>, now: number): readonly Starts[] {
    const starts = netStarts([...log, ...Iterator.from(noteKeys).flatMap((key) => notes?.get(key) ?? [])]);
    return starts.filter(({ revision, at, perMs }) => this.#clock.timeOf(revision, at) + perMs > now);
  }

  /** Records the value of a key for which `ListKeys.isLimit` holds. */
  setLimit(key: string, kv: KeyValue | undefined, now: number): void {
    const { layout } = this.#keys;
    const group = key.startsWith(layout.groupLimits) ? layout.limitIn(key).group : undefined;
    if (kv) this.#created.set(key, kv.createRevision);
    else this.#created.delete(key);
    if (kv) this.#clock.record(kv.modRevision);
    if (key === layout.limits) this.#hasEmptyOverrides = kv !== undefined && toText(kv.value) === encode({});
    if (key === ifReadable(() => layout.overridesOf(group)))
      this.#update(group ?? queueScope, now, (scope) => {
        scope.overrides = overridesIn(kv);
        scope.revision = Number(kv?.modRevision ?? 0);
      });
    else if (key === ifReadable(() => layout.pauseOf(group)))
      this.#update(group ?? queueScope, now, (scope) => {
        scope.pause = kv && { modRevision: kv.modRevision, endsAt: this.#endOf(kv) };
      });
    const isTimed = (this.queue.pause?.endsAt ?? Infinity) < Infinity;
    const isUnused = this.#hasEmptyOverrides && this.#created.size === (this.queue.pause ? 2 : 1) && !isTimed;
    this.unusedSince = isUnused ? (this.unusedSince ?? now) : undefined;
  }

  /** Records the value of a key in `ListKeys.starts`. */
  setStarts(key: string, kv: KeyValue | undefined, now: number): void {
    const keys = this.#keys;
    if (kv) this.#clock.record(kv.modRevision);
    if (!key.startsWith(keys.notes)) {
      const name = keys.scopeOfLog(key);
      if (name !== undefined)
        this.#update(name, now, (scope) => {
          scope.log = kv && logIn(kv);
        });
      return;
    }
    const entries = kv && noteIn(kv);
    const scopes = [...(entries?.keys() ?? [])].filter((name) => ifReadable(() => keys.logOf(name)));
    for (const name of new Set([...(this.notes.get(key)?.scopes ?? []), ...scopes]))
      this.#update(name, now, (scope) => {
        const own = entries?.get(name);
        scope.notes ??= new Map();
        if (own) scope.notes.set(key, own);
        else scope.notes.delete(key);
        if (scope.notes.size === 0) scope.notes = undefined;
      });
    if (kv) this.notes.set(key, { revision: kv.modRevision, scopes });
    else this.notes.delete(key);
  }

  /** Counts the starts that an offer reserves, or stops counting them. */
  reserve(offer: Admitted, sign: 1 | -1): void {
    for (const [name, count] of countedIn(offer)) {
      const scope = this.#open(name);
      scope.reserved += sign * count;
      this.#dropIfEmpty(scope);
    }
  }

  /** Records the `groupRate` of every worker. */
  setGroupRates(rates: readonly (Rate | undefined)[], now: number): void {
    const windowMs = Math.max(0, ...rates.map((rate) => rate?.perMs ?? 0));
    const max = Math.max(0, ...rates.map((rate) => rate?.max ?? Infinity)) || Infinity;
    if (windowMs === this.groupWindowMs && max === this.#groupMax) return;
    this.groupWindowMs = windowMs;
    this.#groupMax = max;
    for (const { name, starts } of this.#groups.values()) if (starts.length > 0) this.#update(name, now);
  }

  /** Lets the groups take part again whose rate has room by now. */
  advance(now: number): void {
    const due = this.#parked.countWhile(({ parkedUntil = 0 }) => parkedUntil <= now);
    for (const { name } of this.#parked.values().take(due).toArray()) this.#update(name, now);
  }

  #update(name: string, now: number, change?: (scope: Scope) => void): void {
    const scope = this.#open(name);
    const wasHeldBack = this.holdsBack(name);
    const { concurrency } = scope.overrides;
    for (const index of [this.byPauseEnd, this.byExpiry, this.#parked]) index.delete(scope);
    change?.(scope);
    const { log, notes, overrides, pause } = scope;
    scope.starts = this.startsIn(scope, notes?.keys() ?? [], now).map((start) => ({
      ...start,
      since: this.#clock.timeOf(start.revision, start.at),
    }));
    const ends = scope.starts.map(({ since, perMs }) => since + perMs);
    scope.expiresAt = (log ?? notes) ? Math.max(now, ...ends) : Infinity;
    const rate = overrides.rate ?? { max: this.#groupMax, perMs: this.groupWindowMs };
    const { count, until } = scope.usage(rate, now);
    scope.parkedUntil = scope !== this.queue && count >= rate.max ? until : undefined;
    if (pause && pause.endsAt < Infinity) this.byPauseEnd.add(scope);
    if (scope.expiresAt < Infinity) this.byExpiry.add(scope);
    if (scope.parkedUntil !== undefined) this.#parked.add(scope);
    this.#dropIfEmpty(scope);
    if (wasHeldBack !== this.holdsBack(name) || concurrency !== overrides.concurrency) this.#onGroup(name);
  }

  #open(name: string): Scope {
    return name === queueScope ? this.queue : this.#groups.getOrInsertComputed(name, () => new Scope(name));
  }

  #dropIfEmpty({ name, revision, pause, expiresAt, reserved }: Scope): void {
    if (revision === 0 && !pause && expiresAt === Infinity && reserved === 0) this.#groups.delete(name);
  }

  /** A pause with a duration lasts for that long after it arrived, if the clock of its writer is far off. */
  #endOf(pause: KeyValue): number {
    const { until, forMs } = pauseEndIn(pause);
    const byWriter = this.#clock.monotonicOf(until);
    if (forMs === undefined) return byWriter;
    const byArrival = this.#clock.timeOf(pause.modRevision, until - forMs) + forMs;
    return Math.abs(byArrival - byWriter) <= toleranceMs ? Math.min(byWriter, byArrival) : byArrival;
  }
}

function by(timeOf: (scope: Scope) => number): (a: Scope, b: Scope) => number {
  return (a, b) => timeOf(a) - timeOf(b) || compareStrings(a.name, b.name);
}
