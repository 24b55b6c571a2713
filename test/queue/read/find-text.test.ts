import { expect, it } from 'vitest';
import { findText } from '../../../src/queue/read/find-text.js';

it.each([
  ['MÜLLER', 'Mu\u0308ller'],
  ['strasse', 'Straße'],
  ['🎉A', '🎉a'],
  ['"to": "ann"', '"to":"ann"'],
  ['say "hi"', 'say \\"hi\\"'],
])('marks exactly the match of %j, after letters whose length changes when they are folded', (term, text) => {
  for (const filler of ['x', 'ß', 'e\u0301', '😀'])
    for (let length = 0; length < 130; length += 7) {
      const excerpt = findText(`${filler.repeat(length)}<${text}>${filler.repeat(length)}`, term)!;
      expect([excerpt.before.at(-1), excerpt.text, excerpt.after[0]]).toEqual(['<', text, '>']);
      expect(Object.values(excerpt).every((part: string) => part.isWellFormed())).toBe(true);
    }
});

it('shows a short text whole, and about 120 characters of a long one', () => {
  const x = (length: number) => 'x'.repeat(length);
  expect(findText(`${x(110)}ab${x(8)}`, 'ab')).toEqual({ before: x(110), text: 'ab', after: x(8) });
  expect(findText(`ab${x(500)}`, 'ab')).toEqual({ before: '', text: 'ab', after: `${x(118)}…` });
  expect(findText(`${x(500)}ab`, 'ab')).toEqual({ before: `…${x(118)}`, text: 'ab', after: '' });
  expect(findText(`${x(500)}ab${x(500)}`, 'ab')).toEqual({
    before: `…${x(59)}`,
    text: 'ab',
    after: `${x(59)}…`,
  });
  expect(findText(x(500), x(400))).toEqual({ before: '', text: `${x(120)}…`, after: `${x(40)}…` });
});

it('marks a whole letter if the term matches half of it', () => {
  expect(findText('aßb', 's')).toEqual({ before: 'a', text: 'ß', after: 'b' });
});
