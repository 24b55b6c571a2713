import { checkRate, type Rate } from '../../core/rate-tokens/rate.js';
import { rateIn } from '../../core/wait-queue/ticket-value.js';
import { compare, type Op, put, txn } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { ifReadable } from '../model/if-readable.js';
import type { QueueLayout } from '../model/keys.js';
import type { CheckedQueueOptions } from '../model/options.js';
import { decode, encode } from '../model/records.js';

/** The limits of a queue or group that etcd stores. Each replaces the default from the code. */
export interface LimitOverrides {
  /** The maximum number of running jobs. Replaces `maxRunning` or `groupConcurrency`. */
  readonly concurrency?: number;
  /** How often jobs may start. Replaces the `rate` of `work`, or `groupRate`. */
  readonly rate?: Rate;
}

/** The limits that apply to a group. */
export interface GroupLimits {
  readonly concurrency: number;
  readonly rate: Rate | undefined;
}

export type GroupDefaults = Pick<CheckedQueueOptions, 'groupConcurrency' | 'groupRate' | 'strictGroupOrder'>;

/** Applies the precedence of limits. `strictGroupOrder` comes first, because concurrent jobs have no order. */
export function groupLimitsOf(defaults: GroupDefaults, overrides: LimitOverrides = {}): GroupLimits {
  return {
    concurrency: defaults.strictGroupOrder ? 1 : (overrides.concurrency ?? defaults.groupConcurrency),
    rate: overrides.rate ?? defaults.groupRate,
  };
}

export function isSameRate(a: Rate | undefined, b: Rate | undefined): boolean {
  return a?.max === b?.max && a?.perMs === b?.perMs;
}

/** Ignores invalid fields, so that a key that another application wrote cannot stop the workers. */
export function overridesIn(kv: KeyValue | undefined): LimitOverrides {
  const { concurrency, rate: stored } = fieldsIn(kv);
  const rate = validRate(stored);
  const isValid = typeof concurrency === 'number' && Number.isSafeInteger(concurrency) && concurrency > 0;
  return { ...(isValid && { concurrency }), ...(rate && { rate }) };
}

export function validRate(stored: unknown): Rate | undefined {
  const rate = rateIn(stored);
  return rate && ifReadable(() => checkRate(rate, 'rate'));
}

/** Returns no fields for a key that is missing or unreadable. */
export function fieldsIn(kv: KeyValue | undefined): Readonly<Record<string, unknown>> {
  return { ...(kv && ifReadable(() => decode(kv))) };
}

/** Creates the queue's `limits` key unless it exists. Without it, workers check no stored limit of a group. */
export function enableLimits({ limits }: QueueLayout): Op {
  return txn({ if: [compare.createRevision(limits, '=', 0n)], then: [put(limits, encode({}))] });
}
