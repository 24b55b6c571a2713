import { PassThrough } from 'node:stream';
import { expect, it } from 'vitest';
import { readHidden, type TerminalInput } from '../../../src/cli/io/password.js';

class FakeTerminal extends PassThrough implements TerminalInput {
  readonly modes: boolean[] = [];
  shown = '';

  setRawMode(isRaw: boolean): void {
    if (!this.destroyed) this.modes.push(isRaw);
  }

  prompt(): Promise<string> {
    return readHidden(this, 'Password: ', (text) => (this.shown += text));
  }
}

function type(...chunks: string[]): { terminal: FakeTerminal; password: Promise<string> } {
  const terminal = new FakeTerminal();
  const password = terminal.prompt();
  for (const chunk of chunks) terminal.write(chunk);
  return { terminal, password };
}

it('reads up to the return key without echoing', async () => {
  const { terminal, password } = type('se', 'cret\rmore');
  expect(await password).toBe('secret');
  expect(terminal.shown).toBe('Password: \n');
});

it('supports backspace', async () => {
  expect(await type('ab\u007fc😀\b!\r').password).toBe('ac!');
});

it('restores the terminal mode', async () => {
  const { terminal, password } = type('x\r');
  await password;
  expect(terminal.modes).toEqual([true, false]);
  expect(terminal.destroyed).toBe(true);
});

it.each([
  ['Ctrl-C', '\u0003'],
  ['Ctrl-D', '\u0004'],
])('exits on %s and restores the terminal mode', async (_, key) => {
  const { terminal, password } = type(`x${key}`);
  await expect(password).rejects.toMatchObject({ status: 130 });
  expect(terminal.modes).toEqual([true, false]);
});
