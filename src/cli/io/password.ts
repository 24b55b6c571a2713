import { openSync } from 'node:fs';
import type { Readable } from 'node:stream';
import { ReadStream } from 'node:tty';
import { exitStatus, Failure } from '../failure.js';

/** The terminal features that the password prompt needs. */
export interface TerminalInput extends Readable {
  setRawMode(isRaw: boolean): unknown;
}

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

function openTerminal(): TerminalInput | undefined {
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
  terminal: TerminalInput,
  prompt: string,
  write: (text: string) => void,
): Promise<string> {
  terminal.setRawMode(true);
  write(prompt);
  const typed = new TypedLine();
  try {
    // The mode of a destroyed stream cannot be restored.
    for await (const chunk of terminal.iterator({ destroyOnReturn: false }))
      if (typed.add(String(chunk))) return typed.text;
    throw cancelled();
  } finally {
    terminal.setRawMode(false);
    terminal.destroy();
    write('\n');
  }
}

/** A minimal line editor, because the terminal does not handle backspace in raw mode. */
class TypedLine {
  text = '';

  /** @returns whether the line is complete */
  add(chunk: string): boolean {
    for (const character of chunk) {
      if (character === '\r' || character === '\n') return true;
      if (character === '\u0003' || character === '\u0004') throw cancelled();
      if (character === '\u007f' || character === '\b') this.text = this.text.replace(/.$/su, '');
      else this.text += character;
    }
    return false;
  }
}

function cancelled(): Failure {
  return new Failure(exitStatus.signalled + 2, 'canceled');
}
