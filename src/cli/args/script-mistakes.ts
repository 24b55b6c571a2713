import { describeStrayCharacters } from '../../base/namespace-warning.js';
import { containsPem } from '../../transport/etcd/pem.js';
import { warn } from '../io/printing.js';

/** The value of an operand, an option or an environment variable. */
export interface Input {
  /** The name of the input in messages, such as `ID`, `--group` or `CONCLAVE_USERNAME`. */
  readonly source: string;
  /** The placeholder in `--help`, such as `GROUP`. */
  readonly placeholder: string | undefined;
  readonly value: unknown;
}

/** The placeholders of data, and of endpoints, which the library trims. Any other string counts as a name. */
const notNames = new Set<string | undefined>(['VALUE', 'JSON', 'TEXT', 'CURSOR', 'URL,...']);

/** Warns of names with stray characters. Trimming them would strand the data that is stored under such a name. */
export function warnOfStrayNames(inputs: readonly Input[]): void {
  for (const { source, placeholder, value } of inputs) {
    if (notNames.has(placeholder)) continue;
    for (const name of new Set([value].flat())) {
      const problem =
        typeof name === 'string' && !containsPem(name) ? describeStrayCharacters(name) : undefined;
      if (problem === undefined) continue;
      warn(
        `${source} ${problem}, so it differs from the name without them. Check the line endings and quotes of your script or env file`,
      );
    }
  }
}

/** Warns of a list that a shell split at a space. Omits the values, because an endpoint can contain a password. */
export function warnOfSplitLists(inputs: readonly Input[], args: readonly string[]): void {
  for (const { source, placeholder, value } of inputs) {
    if (!placeholder?.endsWith(',...') || typeof value !== 'string' || value === '') continue;
    const advice = 'If the shell split the list at a space, remove the space or quote the list';
    if (/,[\s"']*$/.test(value)) warn(`${source} ends with a comma. ${advice}. Otherwise, remove the comma`);
    else if (args.some((arg, i) => arg.startsWith(',') && args[i - 1]?.endsWith(value)))
      warn(`the argument after ${source} starts with a comma. ${advice}`);
  }
}
