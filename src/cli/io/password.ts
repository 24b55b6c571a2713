import { openSync } from 'node:fs';
import { createInterface } from 'node:readline/promises'; // unlike `node:readline`, it also edits with TERM=dumb
import type { Readable } from 'node:stream';
import { ReadStream } from 'node:tty';
import { convertProcessSignalToExitCode } from 'node:util';
import { exitStatus, Failure } from '../failure.js';

/**
 * Prompts for a password without echoing it. Reads from the controlling terminal, because stdin belongs to
 * the child command and may be a pipe.
 *
 * @throws Failure if there is no terminal
 */
export async function promptForPassword(prompt: string): Promise<string> {
  const terminal = process.stderr.isTTY ? openTerminal() : undefined;
  if (!terminal) {
    throw new Failure(
      exitStatus.usage,
      'cannot prompt for the password without a terminal. Set CONCLAVE_PASSWORD or use --password-file',
    );
  }
  return readHidden(terminal, prompt, (text) => process.stderr.write(text));
}

function openTerminal(): ReadStream | undefined {
  try {
    // Changing the mode of a Windows console requires write access.
    return new ReadStream(
      process.platform === 'win32' ? openSync('//./CONIN$', 'r+') : openSync('/dev/tty', 'r'),
    );
  } catch {
    return undefined;
  }
}

/** Reads a line in raw mode, and always restores the terminal. @throws Failure on Ctrl-C or Ctrl-D */
export async function readHidden(
  terminal: Readable,
  prompt: string,
  write: (text: string) => void,
): Promise<string> {
  const lines = createInterface({ input: terminal, terminal: true }); // without an output, nothing is echoed
  lines.on('SIGCONT', () => lines.resume()); // after Ctrl-Z
  write(prompt);
  try {
    for await (const line of lines) return line;
    throw new Failure(convertProcessSignalToExitCode('SIGINT'), 'canceled');
  } finally {
    lines.close();
    terminal.destroy();
    write('\n');
  }
}
