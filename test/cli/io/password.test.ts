import { PassThrough } from 'node:stream';
import { afterEach, expect, it, vi } from 'vitest';
import { readHidden } from '../../../src/cli/io/password.js';

afterEach(() => void vi.unstubAllEnvs());

class FakeTerminal extends PassThrough {
  readonly modes: boolean[] = [];
  shown = '';

  setRawMode(isRaw: boolean): void {
    if (!this.destroyed) this.modes.push(isRaw);
  }

  prompt(): Promise<string> {
    return readHidden(this, 'Password: ', (text) => (this.shown += text));
  }
}

function type(...chunks: (string | Buffer)[]): { terminal: FakeTerminal; password: Promise<string> } {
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

it.each(['xterm', 'dumb'])('supports backspace with TERM=%s', async (name) => {
  vi.stubEnv('TERM', name);
  expect(await type('ab\u007fc😀\b!\r').password).toBe('ac!');
});

it('supports Ctrl-U and the arrow keys', async () => {
  expect(await type('wrong\u0015ac\u001b[Db\r').password).toBe('abc');
});

it('keeps spaces, tabs and a character that arrives in two chunks', async () => {
  const bytes = Buffer.from(' ë\t \r');
  expect(await type(bytes.subarray(0, 2), bytes.subarray(2)).password).toBe(' ë\t ');
});

it('restores the terminal mode', async () => {
  const { terminal, password } = type('x\r');
  await password;
  expect(terminal.modes).toEqual([true, false]);
  expect(terminal.destroyed).toBe(true);
});

it.each([
  ['Ctrl-C', 'x\u0003'],
  ['Ctrl-D on an empty line', '\u0004'],
])('exits on %s and restores the terminal mode', async (_, keys) => {
  const { terminal, password } = type(keys);
  await expect(password).rejects.toMatchObject({ status: 130 });
  expect(terminal.modes).toEqual([true, false]);
});
