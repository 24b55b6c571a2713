import { describe, expect, it } from 'vitest';
import { documentedSnippets } from './snippet-runner.js';
import { intentOf, isPrinted, isService, snippetsOf, type Snippet } from './snippets.js';

const fence = '```';
const documented = documentedSnippets();

function only(text: string): Snippet {
  const [snippet, ...others] = snippetsOf('a.md', text);
  if (snippet === undefined || others.length > 0) throw new Error('one snippet expected');
  return snippet;
}

describe('the documents', () => {
  it('mark every snippet as run, or give a reason why it is not', () => {
    const unmarked = documented.filter((snippet) => intentOf(snippet) === 'unmarked');
    expect(unmarked.map((snippet) => `${snippet.file}:${snippet.line}`)).toEqual([]);
  });

  it('have no service that stops itself', () => {
    const services = documented.filter(isService);
    expect(services).not.toEqual([]);
    expect(
      services.filter(({ code }) => /conclave\.(close|shutdown)\(|\.abort\(|process\.exit\(/.test(code)),
    ).toEqual([]);
  });
});

describe('a snippet', () => {
  it('is parsed with its comments, line number and output', () => {
    const text = ['# Title', '', '<!-- first program -->', '<!-- run -->', '', `${fence}ts`, 'f();', fence];
    const printed = ['', `${fence}text`, 'done', fence, ''];
    expect(only([...text, ...printed].join('\n'))).toEqual({
      file: 'a.md',
      line: 6,
      language: 'ts',
      code: 'f();',
      comments: ['first program', 'run'],
      output: 'done',
    });
  });

  it('starts with the blocks that it includes', () => {
    const block = (comment: string, code: string): string =>
      `<!-- ${comment} -->\n${fence}js\n${code}\n${fence}\n`;
    const last = block('includes: a, b', 'c();');
    const page = block('id: a', 'a();') + block('id: b', 'b();') + last;
    expect(snippetsOf('a.md', page).at(-1)?.code).toBe('a();\nb();\nc();');
    expect(() => only(last)).toThrow('a.md has no code block with the id a');
  });

  it('is found inside a list item', () => {
    const item = [
      '1. Do this:',
      '   <!-- run -->',
      `   ${fence}bash`,
      '   if true; then',
      '     ls; fi',
      `   ${fence}`,
    ];
    expect(only(item.join('\n'))).toMatchObject({ code: 'if true; then\n  ls; fi', comments: ['run'] });
  });

  it('ignores a comment or an output block that a paragraph separates from it', () => {
    const separated = [
      '<!-- run -->',
      'Text.',
      `${fence}js`,
      'f();',
      fence,
      'More.',
      `${fence}text`,
      'x',
      fence,
    ];
    const snippet = only(separated.join('\n'));
    expect(snippet.output).toBeUndefined();
    expect(intentOf(snippet)).toBe('unmarked');
  });

  it('requires a reason to be marked as not run', () => {
    expect(intentOf({ ...only(`${fence}js\n${fence}`), comments: ['not run: it never ends'] })).toBe(
      'not run',
    );
    expect(intentOf({ ...only(`${fence}js\n${fence}`), comments: ['not run:'] })).toBe('unmarked');
  });

  it.each([
    ['a\nb', 'a\nb\n', true],
    ['a\nb', 'a\nb\nc\n', false],
    ['a\n...\nd', 'a\nb\nc\nd\n', true],
    ['a\n...\nd', 'a\nd\n', true],
    ['token … held', 'token 42 held', true],
    ['token … held', 'token\nheld', false],
    ['(a.b)', '(a.b)', true],
    ['a.b', 'axb', false],
  ])('that documents %j and prints %j matches: %j', (expected, actual, verdict) => {
    expect(isPrinted(expected, actual)).toBe(verdict);
  });
});
