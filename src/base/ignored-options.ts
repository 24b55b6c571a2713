import { didYouMeanOption } from './did-you-mean.js';
import { warnOnce } from './warnings.js';

/**
 * Warns once of each unknown option. It replaces `checkOptions` where released versions ignored the option,
 * because an error would break programs that work.
 */
export function warnOfIgnoredOptions(options: unknown, call: string, known: readonly string[] = []): void {
  if (typeof options !== 'object' || options === null || !isPlain(options)) return;
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || known.includes(name)) continue;
    const valid = known.length === 0 ? 'it has no options' : `valid options are ${known.join(', ')}`;
    const fix = didYouMeanOption(name, known) || '. Remove it.';
    warnOnce(`${call} ignores the option ${JSON.stringify(name)}; ${valid}${fix}`);
  }
}

/** An array or an instance of a class, such as an event, was not meant as options. Works across realms. */
function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}
