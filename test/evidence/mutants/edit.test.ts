import { describe, expect, it } from 'vitest';
import { applyEdit } from './edit.js';

const edit = (source: string, find: string, replace = 'x'): string =>
  applyEdit(source, { file: 'a.ts', find, replace });

describe('a pattern', () => {
  it.each([
    ['whitespace', 'a\n  .b( c )', 'a.b(c)'],
    ['comments', 'f(a, // one\n /** two */ b)', 'f(a, b)'],
    ['trailing commas in the source', 'f([a,], { b, },\n)', 'f([a], { b })'],
    ['its own trailing commas', 'f([a], { b })', 'f([a,], { b, },\n)'],
  ])('ignores %s', (_, source, find) => {
    expect(edit(source, find)).toBe('x');
  });

  it.each([
    ['part of a name', 'isAlive', 'Alive'],
    ['one word as two', 'voida', 'void a'],
    ['code between two comments', 'a /* one */ b /* two */ c', 'a c'],
    ['the end of a comment', 'a // b', 'a b'],
  ])('does not match %s', (_, source, find) => {
    expect(() => edit(source, find)).toThrow('does not occur in a.ts');
  });

  it('is replaced literally', () => {
    expect(edit('f(a)', 'a', '$&')).toBe('f($&)');
  });

  it('must be unique', () => {
    expect(() => edit('f();\nf();', 'f();')).toThrow('lines 1, 2');
  });
});
