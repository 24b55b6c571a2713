import * as fc from 'fast-check';
import { expect, it, vi } from 'vitest';
import { stringifyDeep } from '../../src/base/json.js';
import { jsonOf } from '../../src/cli/io/printing.js';
import { truncatedJson } from '../../src/dashboard/overview/pages/job-views.js';
import { nestedJson } from '../support/nested-json.js';

const json = nestedJson(20_000);
const deep: unknown = JSON.parse(json);

it('serializes like JSON.stringify beyond the depth of the stack', async () => {
  const samples = await fc.sample(fc.anything({ withDate: true }), { numRuns: 500, seed: 1 });
  const others = [{ toJSON: 1 }, ...samples];
  expect(stringifyDeep([deep, others])).toBe(`[${json},${JSON.stringify(others)}]`);
});

it('lets the CLI and the dashboard show a value of any depth', () => {
  expect(jsonOf({ revision: 1n, deep })).toBe(`{"revision":"1","deep":${json}}`);
  expect(truncatedJson(deep, 10)).toBe('{"0":{"0":…');
});

it('does not start again if the text is too long for a string', () => {
  const toJSON = vi.fn(() => 'x'.repeat(2 ** 31));
  expect(() => stringifyDeep({ toJSON })).toThrow(RangeError);
  expect(toJSON).toHaveBeenCalledOnce();
});
