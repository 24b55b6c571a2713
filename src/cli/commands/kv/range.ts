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

type RangeValues = OptionValues<typeof rangeOptions>;

/** Checks the KEY operand. @throws Failure if it is empty */
export function checkKey(key: string): void {
  if (key === '') throw usageError('KEY must not be empty');
}

/** Returns the key, or the range that the options select. @throws Failure if the key is empty */
export function rangeOf(key: string, options: RangeValues): RangeLike {
  if (options.prefix) return prefix(key);
  checkKey(key);
  if (options['from-key']) return fromKey(key);
  return options.end === undefined ? key : range(key, options.end);
}

/** Like `rangeOf`, and warns if KEY is outside of `--namespace`. */
export function rangeToRead(key: string, options: RangeValues, { namespace }: CommonValues): RangeLike {
  const target = rangeOf(key, options);
  if (namespace !== undefined && !key.startsWith(namespace)) warn(describeOutside(key, namespace));
  return target;
}

/** @throws Failure if a write would change keys outside of `--namespace` */
export function checkInNamespace(key: string, { namespace }: CommonValues, options?: RangeValues): void {
  if (namespace === undefined) return;
  const isInside = (each: string): boolean => each.startsWith(`${namespace}/`);
  if (!isInside(key))
    throw usageError(
      `${describeOutside(key, namespace)}. Otherwise, omit --namespace, or set CONCLAVE_NAMESPACE instead`,
    );
  if (options?.['from-key'] || !isInside(options?.end ?? key))
    throw usageError(
      'the range does not end in --namespace. Use --prefix or an --end in it, or omit --namespace',
    );
}

function describeOutside(key: string, namespace: string): string {
  const [given, inside] = [key, `${namespace}/${key}`].map((each) => JSON.stringify(each));
  return `--namespace is not prepended to KEY, so ${given} is outside of it. To use ${inside}, pass that as KEY`;
}
