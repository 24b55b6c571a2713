import type { ValueOption } from '../../args/option.js';
import { usageError } from '../../failure.js';

/** Returns a `--group` option. It rejects an empty value, so an unset shell variable cannot select every group. */
export function groupOption(description: string): ValueOption<string> {
  return { value: 'GROUP', description, parse: parseGroup, keepsSpaces: true };
}

function parseGroup(text: string, option: string): string {
  if (text !== '') return text;
  throw usageError(`${option} is empty. Pass the name of a group, or omit the option for the whole queue`);
}

/** Returns the words that restrict a message to a group, if there is one. */
export function inGroup(group: string | undefined): string {
  return group === undefined ? '' : ` in group ${JSON.stringify(group)}`;
}
