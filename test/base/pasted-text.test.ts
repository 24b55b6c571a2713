import { expect, it } from 'vitest';
import { pastedName, trimPasted } from '../../src/base/pasted-text.js';

it.for(['acme eu ', '\t acme eu\r\n', '\ufeff\u202aacme eu\u202c\u200d', 'ac\u200bme\u00a0e\u00adu\u3000'])(
  'finds the name in %j',
  (text) => expect(pastedName(text)).toBe('acme eu'),
);

it.for([
  'a',
  'می\u200cخواهم',
  '👩\u200d💻',
  '❤\ufe0f',
  '🏴\u{e0067}\u{e0062}\u{e0073}\u{e0063}\u{e0074}\u{e007f}',
])('keeps the name %j', (name) => expect(pastedName(name)).toBe(name));

it('trims a text without changing its inside', () => {
  expect(trimPasted('\u200b a\u200f\n b ')).toBe('a\u200f\n b');
  expect(trimPasted(' \u200b ')).toBe('');
});
