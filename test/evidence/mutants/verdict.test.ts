import { expect, it } from 'vitest';
import { titlePattern } from './test-ids.js';
import { controlFailure, verdictOf } from './verdict.js';

const passed = { name: 'a', error: undefined, durationMs: 1 };
const failed = { name: 'b', error: 'expected 1 to be 2', durationMs: 1 };

it.each([
  ['a test fails', true, { tests: [passed, failed], errors: [] }],
  ['a test hangs', true, undefined],
  ['every test passes', false, { tests: [passed], errors: [] }],
  ['no test has the id', false, { tests: [], errors: [] }],
  ['the pattern does not apply, or the module does not load', false, { tests: [], errors: ['error'] }],
])('if %s, the mutant is killed: %s', (_, isKilled, result) => {
  expect(verdictOf(result).isKilled).toBe(isKilled);
});

it('a test must run and pass without the mutant', () => {
  expect(controlFailure({ tests: [passed], errors: [] })).toBeUndefined();
  expect(controlFailure({ tests: [passed, failed], errors: [] })).toContain(failed.error);
  expect(controlFailure({ tests: [], errors: [] })).toBeDefined();
});

it('an id does not match a longer id', () => {
  const names = ['lock-1', 'lock-1 inside', 'lock-12', 'lock-1-b'].map((end) => `a title #${end}`);
  expect(names.map((name) => titlePattern(['lock-1']).test(name))).toEqual([true, true, false, false]);
});
