import { describeStrayCharacters } from '../../base/namespace-warning.js';
import { containsPem } from '../../transport/etcd/pem.js';
import { usageError } from '../failure.js';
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

/** The commands that, under a wrong name, exclude no other process or store data that no process reads. */
const strictCommands =
  /^(lock|rwlock|semaphore|elect|barrier (?!reset|open).*|queue (push|pause)|config set)$/;
const strictSources = new Set(['NAME', '--group', '--id']);
/** The stray characters that cannot be intended. A space or an unpaired quote can, as in `Dunkin'` or `27"`. */
const unintended = /[\p{Cc}\uFEFF]|^(["']).*\1$/su;

/**
 * Warns of a name with stray characters, and rejects it where it does harm and cannot be intended. Other commands
 * only warn, so that they can read, drain and delete the data that is stored under such a name.
 */
export function checkNames(command: string, inputs: readonly Input[]): void {
  for (const { source, placeholder, value } of inputs) {
    if (notNames.has(placeholder)) continue;
    for (const name of new Set([value].flat())) {
      if (typeof name !== 'string' || containsPem(name)) continue;
      const problem = describeStrayCharacters(name);
      if (problem === undefined) continue;
      const message = `${source} ${problem}, so it differs from the name without them. Check the line endings and quotes of your script or env file`;
      if (strictCommands.test(command) && strictSources.has(source) && unintended.test(name))
        throw usageError(message);
      warn(message);
    }
  }
}

/**
 * Rejects a list that a shell split at a space, because its remainder would become an operand. Omits the values,
 * because an endpoint can contain a password.
 *
 * @param followers the operand that directly follows each option
 */
export function checkLists(inputs: readonly Input[], followers: ReadonlyMap<string, string>): void {
  for (const { source, placeholder, value } of inputs) {
    if (!placeholder?.endsWith(',...') || typeof value !== 'string' || value === '') continue;
    const advice = 'If the shell split the list at a space, remove the space or quote the list';
    const follower = followers.get(source);
    if (follower?.startsWith(','))
      throw usageError(`the argument after ${source} starts with a comma. ${advice}`);
    if (!/,[\s"']*$/.test(value)) continue;
    const message = `${source} ends with a comma. ${advice}. Otherwise, remove the comma`;
    if (follower !== undefined) throw usageError(message);
    warn(message);
  }
}
