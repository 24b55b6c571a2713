import type { Change } from '../record.js';

export interface Rate {
  readonly max: number;
  readonly perMs: number;
}

/** The limits in the code of all workers of a queue. */
export interface Defaults {
  readonly groupConcurrency: number;
  readonly strictGroupOrder?: boolean;
  readonly groupRate?: Rate;
  readonly maxRunning?: number;
  readonly rate?: Rate;
}

/** The limits that apply to a queue or group. */
export interface Limits {
  readonly concurrency: number;
  readonly rate: Rate | undefined;
  readonly pause: Pause | undefined;
}

export interface Pause {
  /** When it was stored. */
  readonly at: number;
  /** By its writer's wall clock. Infinity if the pause lasts until it is resumed. */
  readonly until: number;
}

/** A group, or undefined for the whole queue. */
export type Scope = string | undefined;

/** Decodes the limits of a queue and its groups at any revision, without the library's code. */
export class StoredLimits {
  readonly #defaults: Defaults;
  readonly #changes = new Map<string, Change[]>();

  constructor(changes: readonly Change[], prefix: string, defaults: Defaults) {
    this.#defaults = defaults;
    for (const change of changes) {
      const key = change.key.startsWith(prefix) ? change.key.slice(prefix.length) : '';
      const name = controlIn(key) ?? /^limits\/.*\/(overrides|paused)$/.exec(key)?.[0];
      if (name !== undefined && !isSeal(change)) this.#changes.getOrInsert(name, []).push(change);
    }
  }

  /** The queue, and each group that has had an override or a pause. */
  get scopes(): readonly Scope[] {
    return [
      ...new Set([undefined, ...[...this.#changes.keys()].map((key) => /^limits\/(.*)\//.exec(key)?.[1])]),
    ];
  }

  /** Returns the limits after the transaction of this revision. */
  at(scope: Scope, revision: number): Limits {
    const { groupConcurrency, strictGroupOrder, groupRate, maxRunning = Infinity, rate } = this.#defaults;
    const latest = (changes: readonly Change[]): Change | undefined =>
      changes.findLast((change) => change.revision <= revision);
    const stored = latest(this.overrideChanges(scope));
    const overrides = stored?.type === 'put' ? (JSON.parse(stored.value) as Partial<Limits>) : {};
    const pause = pauseIn(latest(this.pauseChanges(scope)));
    if (scope === undefined) return { concurrency: maxRunning, rate, ...overrides, pause };
    const limits = { concurrency: groupConcurrency, rate: groupRate, ...overrides, pause };
    return strictGroupOrder ? { ...limits, concurrency: 1 } : limits;
  }

  overrideChanges(scope: Scope): readonly Change[] {
    return this.#changes.get(scope === undefined ? 'limits' : `limits/${scope}/overrides`) ?? [];
  }

  pauseChanges(scope: Scope): readonly Change[] {
    return this.#changes.get(scope === undefined ? 'paused' : `limits/${scope}/paused`) ?? [];
  }
}

/** Returns which of the queue's own limits a key has, in either format. @param key lacks the queue's prefix */
export function controlIn(key: string): 'limits' | 'paused' | undefined {
  return /^(?:workers|live\/controls)\/(limits|paused)$/.exec(key)?.[1] as 'limits' | 'paused' | undefined;
}

/** In format 2, the key of the old limits only makes a process of 0.5 reject. */
export function isSeal({ key, value }: Change): boolean {
  return key.endsWith('/workers/limits') && value === '{"v":2}';
}

export function describeScope(scope: Scope): string {
  return scope === undefined ? 'the queue' : `group ${scope}`;
}

function pauseIn(change: Change | undefined): Pause | undefined {
  if (change?.type !== 'put') return undefined;
  const { until } = JSON.parse(change.value) as { readonly until?: string };
  return { at: change.at, until: until === undefined ? Infinity : Date.parse(until) };
}
