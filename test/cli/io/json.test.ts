import { describe, expect, it } from 'vitest';
import { compactJson, parseJson } from '../../../src/cli/io/json.js';
import { mentioning } from '../../support/mentioning.js';
import { usageMessageOf } from '../usage-error.js';

describe('JSON input', () => {
  it.each([
    ['{"a":[1,2.50,-3e2,"9007199254740993"]}', { a: [1, 2.5, -300, '9007199254740993'] }],
    ['\ufeff "a" ', 'a'],
    ['3.14159265358979323846', Math.PI],
    ['9007199254740992', 2 ** 53],
  ])('parses %s', (json, value) => {
    expect(parseJson(json, 'VALUE')).toEqual(value);
  });

  it.each([
    ['Hello', `'"Hello"'`],
    ['{to:dan}', `'{"to":"ada"}'`],
    [`'{"to":"dan"}'`, '"{\\"to'],
    ['{"to":"dan",}', 'Expected double-quoted property name in JSON'],
    ['', 'Unexpected end of JSON input'],
  ])('rejects %j with the hint %s', async (typed, hint) => {
    expect(await usageMessageOf(() => parseJson(typed, 'VALUE'))).toMatch(mentioning('VALUE', hint));
  });

  it.each([
    ['line 1', '[', "jq -c '.[]'"],
    ['line 2', 'Hello', "Unexpected token 'H'"],
    ['stdin', '{to:dan}', 'Expected property name'],
  ])('on %s, where shell quoting does not apply, rejects %s with %s', async (description, saved, reason) => {
    expect(await usageMessageOf(() => parseJson(saved, description))).toMatch(
      mentioning(description, reason),
    );
  });

  it.each([
    ['{"account": 9007199254740993}', ['9007199254740993', '9007199254740992']],
    ['[1152921504606846976]', ['1152921504606846976', '1152921504606847000']],
    ['9'.repeat(101), [`${'9'.repeat(100)}...`]],
    ['-1e400', ['-1e400', '-Infinity']],
  ])('rejects %s because JavaScript would read a different number', async (typed, numbers) => {
    const rejection = await usageMessageOf(() => parseJson(typed, 'VALUE'));
    expect(rejection).toMatch(mentioning('VALUE', ...numbers));
  });
});

it('compactJson preserves numbers exactly as they are stored', () => {
  expect(compactJson('{\n  "a b": [9007199254740993, 1.0, "\\u00e9 \\"1 2\\""]\n}\n')).toBe(
    '{"a b":[9007199254740993,1.0,"é \\"1 2\\""]}',
  );
});
