import { fromKey, prefix, range, type RangeLike } from '../../../index.js';
import { usageError } from '../../failure.js';
import type { OptionValues } from '../../args/option.js';

/** Help text for every command that has a KEY operand. */
export const keyHelp = `KEY is the full etcd key; --namespace is not prepended.`;

/** The options that select a range of keys. */
export const rangeOptions = {
  prefix: {
    description: "select all keys that start with KEY, or every key if KEY is ''",
    excludes: ['from-key', 'end'],
  },
  'from-key': { description: 'select all keys greater than or equal to KEY', excludes: ['end'] },
  end: { value: 'END', description: 'select the keys from KEY (inclusive) to END (exclusive)' },
} as const;

/** Returns the key, or the range that the options select. @throws Failure if the key is empty */
export function rangeOf(key: string, options: OptionValues<typeof rangeOptions>): RangeLike {
  if (options.prefix) return prefix(key);
  if (key === '') throw usageError('KEY must not be empty');
  if (options['from-key']) return fromKey(key);
  return options.end === undefined ? key : range(key, options.end);
}
