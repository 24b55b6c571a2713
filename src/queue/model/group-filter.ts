import { type AbortOptions, signalOf } from '../../base/abort-options.js';
import { didYouMeanOption } from '../../base/did-you-mean.js';
import { checkOptions, checkSignal } from '../../base/wait.js';
import { warnOnce } from '../../base/warnings.js';
import { checkName, groupToChange } from './options.js';

/** Restricts a read to one group of a queue. */
export interface GroupFilter extends AbortOptions {
  /** Includes only the jobs of this group. @default all jobs */
  readonly group?: string | undefined;
}

/** Checks the options of a read to which released programs may pass anything. See `signalOf`. */
export function checkGroupFilter(options: GroupFilter | undefined, what: string): GroupFilter {
  const group = options?.group;
  if (group !== undefined) checkName(group, `${what}: group`);
  return { group, signal: signalOf(options, what, ['group', 'signal']) };
}

/**
 * Checks the options of a call that changes a queue or one group, and to which released programs may pass anything
 * (see `signalOf`). The check is strict if a name resembles `group`, or is one of the call's `others`.
 */
export function lenientScope(
  options: AbortOptions | undefined,
  what: string,
  others: readonly string[] = [],
): GroupFilter {
  const given = Object(options) as object;
  const known = ['group', ...others, 'signal'];
  if (['group', ...others].some((name) => name in given) || Object.keys(given).some(resemblesGroup)) {
    checkOptions(given, known, what);
    return { group: groupToChange(given, what), signal: checkSignal(given, what) };
  }
  if (given instanceof String)
    warnOnce(
      `${what} ignores a string argument and affects the whole queue. Pass { group } to select a group.`,
    );
  return { signal: signalOf(options, what, known) };
}

function resemblesGroup(name: string): boolean {
  return /^group[-_]?(id|key|name)$/i.test(name) || didYouMeanOption(name, ['group']) !== '';
}
