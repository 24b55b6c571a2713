import { type AbortOptions, checkAbortOptions } from '../../base/abort-options.js';
import { checkName } from '../../base/keys.js';
import { groupToChange } from './options.js';

/** Restricts a read to one group of a queue. */
export interface GroupFilter extends AbortOptions {
  /** Includes only the jobs of this group. @default all jobs */
  readonly group?: string | undefined;
}

/** Checks the options of a read. */
export function checkGroupFilter(options: GroupFilter | undefined, what: string): GroupFilter {
  const signal = checkAbortOptions(options, what, ['group', 'signal']);
  const group = options?.group;
  if (group !== undefined) checkName(group, `${what}: group`);
  return { group, signal };
}

/** Checks the options of a call that changes a queue or one group. `others` names its further options. */
export function checkScope(
  options: GroupFilter | undefined,
  what: string,
  others: readonly string[] = [],
): GroupFilter {
  const signal = checkAbortOptions(options, what, ['group', ...others, 'signal']);
  return { group: groupToChange(options ?? {}, what), signal };
}
