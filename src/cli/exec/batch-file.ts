import { existsSync } from 'node:fs';
import { win32 } from 'node:path';
import { exitStatus, Failure } from '../failure.js';

/**
 * The characters that can make cmd.exe run another command. Escaping them, as `cross-spawn` does, is not safe:
 * a batch file parses its arguments again, any number of times and with or without their quotes.
 */
const unsafe = /["%!^&|<>\p{Cc}]/u;

/**
 * Finds the batch file that a command names on Windows, such as `npm.cmd` for `npm`. As in cmd.exe, the earliest
 * folder with a match wins.
 *
 * @param path the value of PATH. Unlike in cmd.exe, a batch file in the working directory is not a match.
 * @returns undefined if there is no match, or if it is an executable, which Node can start directly
 */
export function findBatchFile(program: string, path: string): string | undefined {
  const folders = path.replaceAll('"', '').split(';').filter(Boolean);
  const names = /[\\/:]/.test(program) ? [program] : folders.map((folder) => win32.join(folder, program));
  const extensions = /\.(com|exe|bat|cmd)$/i.test(program) ? [''] : ['.com', '.exe', '.bat', '.cmd'];
  const candidates = [
    // Node and cmd.exe both prefer an executable in the working directory.
    ...extensions.map((each) => program + each).filter((file) => !isBatchFile(file)),
    ...names.flatMap((name) => extensions.map((each) => name + each)),
  ];
  const found = candidates.map((file) => win32.resolve(file)).find(existsSync);
  return found !== undefined && isBatchFile(found) ? found : undefined;
}

function isBatchFile(file: string): boolean {
  return /\.(bat|cmd)$/i.test(file);
}

/**
 * Returns the arguments that make cmd.exe run a batch file. They must be passed verbatim.
 *
 * @throws Failure if cmd.exe could interpret part of the path or of an argument
 */
export function batchArguments(file: string, args: readonly string[]): string[] {
  const words = [file, ...args].map((word, index) => {
    const [character] = unsafe.exec(word) ?? [];
    if (character !== undefined)
      throw new Failure(
        exitStatus.notExecutable,
        `${file}: ${index === 0 ? 'the path' : `argument ${index}`} contains ${JSON.stringify(character)}, which is not safe for a batch file. ` +
          'Run the executable directly, as in `node script.js`, or pass the value in an environment variable.',
      );
    // A single backslash would escape the closing quote for the program that the batch file starts.
    return /^[\w./:@-]+$/.test(word) ? word : `"${word.replace(/\\+$/, '$&$&')}"`;
  });
  return ['/d', '/v:off', '/s', '/c', `"${words.join(' ')}"`];
}
