import { type AbortOptions, signalOf } from '../../base/abort-options.js';
import { checkName } from '../model/options.js';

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
