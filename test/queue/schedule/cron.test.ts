import * as fc from 'fast-check';
import { createTask } from 'node-cron';
import { describe, expect, it } from 'vitest';
import { loadCronParser, parseCron, withRanges } from '../../../src/queue/schedule/cron.js';

const months = 'January February March April May June July August September October November December'.split(
  ' ',
);
const weekdays = 'Sunday Monday Tuesday Wednesday Thursday Friday Saturday'.split(' ');
const dayMs = 86_400_000;
const start = Date.UTC(2024, 0, 1);

/** Generates a list of values and ranges. About half of the ranges wrap. */
function fieldOf(min: number, max: number, names: readonly string[] = []): fc.Arbitrary<string> {
  const spellings = names.flatMap((name) => [name, name.slice(0, 3)]);
  const number = fc.integer({ min, max }).map(String);
  const value = names.length > 0 ? fc.oneof(number, fc.mixedCase(fc.constantFrom(...spellings))) : number;
  const step = fc.oneof(
    fc.constant(''),
    fc.integer({ min: 1, max: max - min }).map((size) => `/${size}`),
  );
  const range = fc
    .tuple(value, value, step)
    .map(([from, to, suffix]) => `${from}-${to}${suffix}`)
    .filter((text) => !/^(sun(day)?|0)-sun/i.test(text)); // a documented difference
  const item = fc.oneof(value, { arbitrary: range, weight: 4 });
  return fc.array(item, { minLength: 1, maxLength: 3 }).map((items) => items.join(','));
}

const times = (length: number, stepMs: number): readonly number[] =>
  Array.from({ length }, (_, i) => start + i * stepMs);

describe.each([
  ['second', '% * * * * *', fieldOf(0, 59), times(60, 1_000)],
  ['minute', '% * * * *', fieldOf(0, 59), times(60, 60_000)],
  ['hour', '0 % * * *', fieldOf(0, 23), times(24, 3_600_000)],
  ['day', '0 0 % * *', fieldOf(1, 31), times(60, dayMs)],
  ['month', '0 0 0 * % *', fieldOf(1, 12, months), times(12, 31 * dayMs)],
  ['weekday', '0 0 * * %', fieldOf(0, 7, weekdays), times(7, dayMs)],
])('the %s field', (_, template, field, candidates) => {
  it('matches the same times as in node-cron, in a stored form that is not rewritten again', async () => {
    const parser = await loadCronParser();
    const property = fc.property(field, async (text) => {
      const cron = template.replace('%', text);
      const stored = withRanges(cron);
      const { nextLocal } = parseCron(parser, stored, 'test');
      const task = createTask(cron, () => undefined, { timezone: 'UTC' });
      const expected = candidates.filter((time) => task.match(new Date(time)));
      await task.destroy();

      expect(candidates.filter((time) => nextLocal(time - 1) === time)).toEqual(expected);
      expect(withRanges(stored)).toBe(stored);
    });
    await fc.assert(property, { seed: 1, numRuns: Math.ceil(2_000 / candidates.length) });
  });

  it('is stored unchanged if the parser accepts it', async () => {
    const { CronPattern } = await loadCronParser();
    const property = fc.property(field, async (text) => {
      const cron = template.replace('%', text);
      fc.pre(await Promise.try(() => new CronPattern(cron)).then(Boolean, () => false));

      expect(withRanges(cron)).toBe(cron);
    });
    await fc.assert(property, { seed: 1, numRuns: 50 });
  });
});
