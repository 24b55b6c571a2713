import { fromKey, prefix, range, type RangeLike } from '../../../index.js';
import { usageError } from '../../failure.js';
import type { OptionValues } from '../../args/option.js';

/** Help text for every command that has a KEY operand. */
export const keyHelp = `KEY is the whole key: --namespace is not put in front of it.`;

/** The options that select a range of keys. */
export const rangeOptions = {
  prefix: {
    description: "all keys that begin with KEY; all there are if KEY is ''",
    excludes: ['from-key', 'end'],
  },
  'from-key': { description: 'all keys from KEY on', excludes: ['end'] },
  end: { value: 'END', description: 'all keys from KEY up to END, but without END' },
} as const;

/** Returns the key, or the range that the options select. @throws Failure if the key is empty */
export function rangeOf(key: string, options: OptionValues<typeof rangeOptions>): RangeLike {
  if (options.prefix) return prefix(key);
  if (key === '') throw usageError('KEY is empty');
  if (options['from-key']) return fromKey(key);
  return options.end === undefined ? key : range(key, options.end);
}
