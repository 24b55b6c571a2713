import { fromKey, prefix, range, type RangeLike } from '../../../index.js';
import { usageError } from '../../failure.js';
import type { CommonValues } from '../../args/connection.js';
import type { OptionValues } from '../../args/option.js';
import { warn } from '../../io/printing.js';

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

/** Checks the KEY operand. @throws Failure if it is empty */
export function checkKey(key: string, common: CommonValues): void {
  if (key === '') throw usageError('KEY must not be empty');
  warnIfOutsideNamespace(key, common);
}

/** Returns the key, or the range that the options select. @throws Failure if the key is empty */
export function rangeOf(
  key: string,
  options: OptionValues<typeof rangeOptions>,
  common: CommonValues,
): RangeLike {
  if (options.prefix) {
    warnIfOutsideNamespace(key, common);
    return prefix(key);
  }
  checkKey(key, common);
  if (options['from-key']) return fromKey(key);
  return options.end === undefined ? key : range(key, options.end);
}

function warnIfOutsideNamespace(key: string, { namespace }: CommonValues): void {
  if (namespace === undefined || key.startsWith(namespace)) return;
  const [given, inside] = [key, `${namespace}/${key}`].map((each) => JSON.stringify(each));
  warn(
    `--namespace is not prepended to KEY, so this command uses ${given}. To use ${inside}, pass that as KEY`,
  );
}
