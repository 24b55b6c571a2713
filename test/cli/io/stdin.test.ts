import * as fc from 'fast-check';
import { afterEach, expect, it, vi } from 'vitest';
import { findCommand } from '../../../src/cli/commands.js';
import { readStdin, stdinLines } from '../../../src/cli/io/stdin.js';

afterEach(() => void vi.restoreAllMocks());

/** Replaces stdin, and counts the chunks that are read. */
function pipe(chunks: readonly Buffer[]): { reads: number } {
  const stdin = {
    reads: 0,
    *[Symbol.iterator]() {
      for (const chunk of chunks) {
        stdin.reads++;
        yield chunk;
      }
    },
  };
  vi.spyOn(process, 'stdin', 'get').mockReturnValue(stdin as never);
  return stdin;
}

async function readLines(maxLength?: number): Promise<string[]> {
  const all: string[] = [];
  for await (const lines of stdinLines(maxLength)) all.push(...lines);
  return all;
}

it.each(['utf8', 'utf16le'] as const)('splits lines of %s wherever the chunks end', async (encoding) => {
  const texts = fc.string({ unit: fc.constantFrom('a', 'é', ' ', '\r', '\n') }).map((text) => `${text}.`);
  await fc.assert(
    fc.property(texts, fc.integer({ min: 1, max: 5 }), async (text, size) => {
      const bytes = Buffer.from(`\ufeff${text}`, encoding);
      pipe(Array.from(bytes, (_, i) => bytes.subarray(i * size, (i + 1) * size)));
      expect(await readLines()).toEqual(text.split(/\r\n|\n|\r/).map((line) => line.trim() && line));
    }),
  );
});

it('stops reading at the first line that is too long', async () => {
  const stdin = pipe(['abcd\r', '\n    \n', 'abc', 'de', 'f\n'].map((text) => Buffer.from(text)));
  await expect(readLines(4)).rejects.toMatchObject({
    status: 64,
    message: expect.stringContaining('line 3') as unknown,
  });
  expect(stdin.reads).toBe(4);
});

it('drops the byte order marks that start a line, wherever the chunks end', async () => {
  const bytes = Buffer.from('\ufeffa\r\n\ufeff\ufeffb\ufeff\n\ufeff\n\ufeffc');
  for (const chunks of [[bytes], Array.from(bytes, (byte) => Buffer.of(byte))]) {
    pipe(chunks);
    expect(await readLines()).toEqual(['a', 'b\ufeff', '', 'c']);
  }
});

function prepare(...words: string[]): Promise<unknown> {
  const { command, args } = findCommand(words);
  return command!.prepare(args);
}

const prepareConfigSet = (): Promise<unknown> => prepare('config', 'set', 'limits', '-');

const prepareTxn = (): Promise<unknown> => prepare('kv', 'txn');

it.each([
  ['escaped', `"${'\\u0061'.repeat(899_998)}"`],
  ['indented', JSON.stringify([[[[[Array(449_000).fill(0)]]]]], undefined, 4)],
  ['nested', `${'['.repeat(450_000)}${']'.repeat(450_000)}`],
])('config set accepts the largest value, even if it is %s', async (_, json) => {
  pipe([Buffer.from(json)]);
  await expect(prepareConfigSet().then(() => 'accepted')).resolves.toBe('accepted');
});

it('does not limit the total size of the lines', async () => {
  pipe(Array<Buffer>(12).fill(Buffer.from(`${'a'.repeat(500_000)}\n`)));
  expect(await readLines()).toHaveLength(12);
});

it.each([
  ['kv put', async () => (await readStdin()).length],
  ['kv txn', prepareTxn],
  ['config set', prepareConfigSet],
  ['a line of JSON', () => readLines()],
])('%s stops reading after 32 MiB, even of whitespace', async (_, read) => {
  const stdin = pipe(Array<Buffer>(40).fill(Buffer.alloc(2 ** 20, ' ')));
  await expect(read()).rejects.toMatchObject({
    status: 64,
    message: expect.stringContaining('33554432') as unknown,
  });
  expect(stdin.reads).toBe(33);
});

it('kv put accepts as much as the library, for an etcd with a raised request limit', async () => {
  pipe(Array<Buffer>(32).fill(Buffer.alloc(2 ** 20)));
  expect((await readStdin()).length).toBe(32 * 2 ** 20);
});

it('kv txn accepts a value that is full of punctuation', async () => {
  pipe([Buffer.from(JSON.stringify({ then: [{ put: 'k', value: `"${'['.repeat(1_500_000)}` }] }))]);
  await expect(prepareTxn().then(() => 'accepted')).resolves.toBe('accepted');
});

it('rejects JSON with too much punctuation before it parses it', async () => {
  pipe([Buffer.alloc(900_001, '[')]);
  await expect(prepareConfigSet()).rejects.toMatchObject({
    status: 64,
    message: expect.stringContaining('900000') as unknown,
  });
});
