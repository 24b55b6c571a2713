import { describe, expect, it } from 'vitest';
import { applyEdit } from './edit.js';

const edit = (source: string, find: string, replace = 'x'): string =>
  applyEdit(source, { file: 'a.ts', find, replace });

describe('a pattern', () => {
  it.each([
    ['whitespace', 'a.b(c)', 'a\n  .b( c )'],
    ['comments', 'f(a, b)', 'f(a, // one\n /** two */ b)'],
    ['quotes', String.raw`f('it\'s')`, `f("it's")`],
    ['trailing commas', 'f([a], { b })', 'f([a,], { b, },)'],
    ['a leading bar', 'type T = A | B;', 'type T = | A | B;'],
    ['the last semicolon of a type', 'type T = { a: A };', 'type T = { a: A; };'],
    ['parentheses after return', 'return (a || b) && c;', 'return (\n(a || b) && c\n);'],
    ['parentheses around a conditional', 'f(() => (a ? (b ? c : d) : e))', 'f(() => a ? b ? c : d : e)'],
    ['whitespace in a substitution', '`a ${b + c}`', '`a ${\nb+c\n}`'],
  ])('ignores %s', (_, one, other) => {
    expect([edit(one, other), edit(other, one)]).toEqual(['x', 'x']);
  });

  it.each([
    ['a comment', '/** a */ b; // a', 'a'],
    ['part of a name', 'isAlive', 'Alive'],
    ['two words as one', 'void a', 'voida'],
    ['part of an operator', 'a >= b', 'a >'],
    ['another string', "'a b'", "'a  b'"],
    ['another template', '`${a} b`', '`${a}b`'],
    ['another regular expression', '/a b/', '/ab/'],
    ['another precedence', 'return (a || b) && c;', 'return a || b && c;'],
    ['anything if it has no token', 'a;', '// a'],
  ])('does not match %s', (_, source, find) => {
    expect(() => edit(source, find)).toThrow('does not occur in a.ts');
  });

  it.each([
    { source: 'f(`${a}//b`, c)', find: 'a}//b`, c', replace: '$&}`', result: 'f(`${$&}`)' },
    { source: "f(/[/*']/, a / b)", find: "/[/*']/, a /", replace: '-', result: 'f(- b)' },
    { source: '[a,b,]', find: 'b', replace: '', result: '[a,]' },
    { source: '[a,b]', find: 'b,', replace: '', result: '[a,]' },
    { source: 'return (\na && b\n);', find: 'return a &&', replace: 'return', result: 'return b;' },
    { source: 'return (\na && b\n);', find: 'b;', replace: 'c;', result: 'return a && c;' },
    { source: 'return a && b;', find: 'return (a', replace: 'return (c', result: 'return (c && b);' },
  ])('can be the fragment $find', ({ source, find, replace, result }) => {
    expect(edit(source, find, replace)).toBe(result);
  });

  it('must be unique', () => {
    expect(() => edit('f(); // one\nf(); // two', 'f(); // one')).toThrow('lines 1, 2');
  });
});
