import { describe, expect, it } from 'vitest';
import { readText, TextReader } from '../../../src/cli/io/text-reader.js';
import { mentioning } from '../../support/mentioning.js';

const text = 'Zoë\r\n€ 😀\n';
const utf16 = Buffer.from(`\ufeff${text}`, 'utf16le');

const saved: Record<string, Uint8Array> = {
  'UTF-8': Buffer.from(text),
  'UTF-8 with a mark, as Notepad does': Buffer.from(`\ufeff${text}`),
  'UTF-16, as PowerShell and Excel do': utf16,
  'UTF-16 with its bytes in the other order': Buffer.from(utf16).swap16(),
};

describe.each(Object.entries(saved))('text saved as %s', (_name, bytes) => {
  it('is decoded', () => {
    expect(readText(bytes, 'stdin')).toBe(text);
  });

  it('is decoded when it arrives one byte at a time', () => {
    const reader = new TextReader('stdin');
    const pieces = Array.from(bytes, (byte) => reader.read(Buffer.of(byte)));
    expect(pieces.join('') + reader.end()).toBe(text);
  });
});

it('decodes input of one character or none', () => {
  expect(readText(Buffer.from('a'), 'stdin')).toBe('a');
  expect(readText(Buffer.from(''), 'stdin')).toBe('');
});

it.each([
  ['Latin-1', Buffer.from('a\nb\nZoë\n', 'latin1'), mentioning('line 3', 'stdin', 'UTF-8', 'iconv')],
  [
    'UTF-8 that ends within a character',
    Buffer.from('a\nZoë').subarray(0, -1),
    mentioning('line 2', 'stdin', 'UTF-8'),
  ],
  ['UTF-16 without a mark', utf16.subarray(2), mentioning('stdin', 'UTF-16')],
])('rejects %s with a specific message instead of storing corrupted text', (_name, bytes, message) => {
  expect(() => readText(bytes, 'stdin')).toThrow(message);
});

it('counts lines across chunks when it reports an undecodable line', () => {
  const reader = new TextReader('stdin');
  reader.read(Buffer.from('a\nb\n'));
  expect(() => reader.read(Buffer.from('c\n\xff\n', 'latin1'))).toThrow(mentioning('line 4', 'stdin'));
});
