import { describe, expect, it } from 'vitest';
import * as fc from 'fast-check';
import { calendarOf, type CheckedTiming, type Timing } from '../../../src/queue/schedule/calendar.js';
import { World } from '../../../src/testing/index.js';
import { errorMatching } from '../../support/error-matching.js';

const at = (text: string): number => Date.parse(text);
const iso = (times: readonly (number | undefined)[]): (string | undefined)[] =>
  times.map((time) => (time === undefined ? undefined : new Date(time).toISOString()));

/** Returns the first `count` occurrences after the given time. */
async function nextOccurrences(
  timing: CheckedTiming,
  after: string,
  count: number,
): Promise<(string | undefined)[]> {
  const calendar = await calendarOf(timing, at(after), 'test');
  const occurrences: number[] = [];
  let last: number | undefined = at(after);
  while (occurrences.length < count && (last = calendar.next(last)) !== undefined) occurrences.push(last);
  return iso(occurrences);
}

it.each([
  ['PST', '20:00', '19:00'],
  ['IST', '06:30', '06:30'],
  ['-0330', '15:30', '15:30'],
  ['SystemV/HST10', '22:00', '22:00'],
  ['SystemV/AST4ADT', '16:00', '15:00'],
  ['systemv/yst9ydt', '21:00', '20:00'],
])(
  'noon in the stored time zone %s is at %s UTC in winter and %s in summer',
  async (timeZone, winter, summer) => {
    expect(await nextOccurrences({ cron: '0 12 1 1,7 *', timeZone }, '2026-12-01T00:00:00Z', 2)).toEqual([
      `2027-01-01T${winter}:00.000Z`,
      `2027-07-01T${summer}:00.000Z`,
    ]);
  },
);

describe('a cron expression', () => {
  it('for 02:30 in Berlin fires at 03:00 on the day that skips 02:30', async () => {
    const timing = { cron: '30 2 * * *', timeZone: 'Europe/Berlin' };
    expect(await nextOccurrences(timing, '2026-03-27T12:00:00Z', 3)).toEqual([
      '2026-03-28T01:30:00.000Z',
      '2026-03-29T01:00:00.000Z',
      '2026-03-30T00:30:00.000Z',
    ]);
  });

  it('for 02:30 in Berlin fires once on the day that repeats 02:30, from any starting time', async () => {
    const timing = { cron: '30 2 * * *', timeZone: 'Europe/Berlin' };
    expect(await nextOccurrences(timing, '2026-10-24T12:00:00Z', 2)).toEqual([
      '2026-10-25T00:30:00.000Z',
      '2026-10-26T01:30:00.000Z',
    ]);
    for (const between of ['2026-10-25T00:45:00Z', '2026-10-25T01:15:00Z'])
      expect(await nextOccurrences(timing, between, 1)).toEqual(['2026-10-26T01:30:00.000Z']);
  });

  it.each(['@hourly', '@Hourly', '0 ? * * *', '0 0 */1 * * *', '0 0-11,12-23 * * *'])(
    '%s fires in the hour that Berlin repeats',
    async (cron) => {
      expect(await nextOccurrences({ cron, timeZone: 'Europe/Berlin' }, '2026-10-24T23:30:00Z', 3)).toEqual(
        [0, 1, 2].map((hour) => `2026-10-25T0${hour}:00:00.000Z`),
      );
    },
  );

  it('for every half hour in Berlin keeps firing every half hour across DST changes', async () => {
    const timing = { cron: '*/30 * * * *', timeZone: 'Europe/Berlin' };
    for (const day of ['2026-03-29', '2026-10-25']) {
      const occurrences = await nextOccurrences(timing, `${day}T00:00:00Z`, 6);
      expect(occurrences).toEqual(
        Array.from({ length: 6 }, (_, i) => new Date(at(`${day}T00:30:00Z`) + i * 1_800_000).toISOString()),
      );
    }
  });
});

/** Returns a function that gives the local time in `timeZone`, expressed as a UTC timestamp. */
function clocksOf(timeZone: string): (at: number) => number {
  const format = new Intl.DateTimeFormat('sv', { timeZone, dateStyle: 'short', timeStyle: 'medium' });
  return (instant) => at(`${format.format(instant).replace(' ', 'T')}Z`);
}

// guarantees.md: schedule-dst
// These zones change their clocks by day and by night, by half an hour, and by a whole day.
it.each([
  ['Europe/Berlin', 2026],
  ['America/Nuuk', 2026],
  ['America/Havana', 2026],
  ['Africa/Cairo', 2026],
  ['Africa/Casablanca', 2026],
  ['Australia/Lord_Howe', 2026],
  ['Pacific/Apia', 2011],
])('a cron expression with an hour fires each local time once a day in %s', async (timeZone, year) => {
  const clocks = clocksOf(timeZone);
  const [minute, day] = [60_000, 86_400_000];
  const times = [0, 30, 75, 130, 160, 180, 23 * 60 + 30];
  const calendars = await Promise.all(
    times.map((time) =>
      calendarOf({ cron: `${time % 60} ${Math.floor(time / 60)} * * *`, timeZone }, 0, 'test'),
    ),
  );
  let changes = 0;
  for (let noon = at(`${year}-01-01T12:00:00Z`); noon < at(`${year + 1}-01-01T00:00:00Z`); noon += day) {
    if (clocks(noon) - noon === clocks(noon + day) - noon - day) continue;
    changes++;
    const [from, until] = [noon - day, noon + 2 * day];
    const shown = Array.from({ length: (until - from) / minute }, (_, i) => clocks(from + (i + 1) * minute));
    times.forEach((time, i) => {
      const expected = new Set<number>();
      for (let date = from - (from % day) - day; date <= until + day; date += day) {
        // The first minute at which the local time is at or after the scheduled time.
        const first = shown.findIndex((local) => local >= date + time * minute);
        if (first > 0) expected.add(from + (first + 1) * minute);
      }
      expect(iso(calendars[i]?.latest(9, from + minute, until) ?? [])).toEqual(iso([...expected]));
    });
  }
  expect(changes).toBeGreaterThan(0);
});

it('latest() returns the last occurrences of the full sequence, for any count', async () => {
  const timings: CheckedTiming[] = [
    { cron: '*/7 * * * * *', timeZone: 'UTC' },
    { cron: '*/5 * * * *', timeZone: 'Europe/Berlin' },
    { cron: '30 2 * * *', timeZone: 'Europe/Berlin' },
    { cron: '0 0 1 1 *', timeZone: 'Asia/Kolkata' },
    { everyMs: 90_000 },
    { everyMs: 7_777_777 },
  ];
  const since = at('2026-10-24T22:13:20.123Z');
  await fc.assert(
    fc.property(
      fc.constantFrom(...timings),
      fc.integer({ min: -10_000, max: 7_200_000 }),
      fc.oneof(fc.integer({ min: -10_000, max: 20_000 }), fc.integer({ min: 0, max: 14_400_000 })),
      fc.integer({ min: 1, max: 20 }),
      async (timing, offset, length, count) => {
        const calendar = await calendarOf(timing, since, 'test');
        const [after, until] = [since + offset, since + offset + length];
        const all: number[] = [];
        for (let next = calendar.next(after); next !== undefined && next <= until; next = calendar.next(next))
          all.push(next);
        expect(calendar.latest(count, after, until)).toEqual(all.slice(-count));
      },
    ),
    { numRuns: 200 },
  );
});

it('latest() does not iterate over years of per-second occurrences', async () => {
  const calendar = await calendarOf({ cron: '* * * * * *', timeZone: 'UTC' }, 0, 'test');
  const until = at('2026-01-01T00:00:00Z');
  expect(iso(calendar.latest(2, 0, until))).toEqual(['2025-12-31T23:59:59.000Z', '2026-01-01T00:00:00.000Z']);
});

it.each<[string, unknown, Error]>([
  ['nothing', {}, errorMatching(TypeError, /cron.*everyMs/)],
  ['both', { cron: '* * * * *', everyMs: 1_000 }, errorMatching(TypeError, /cron.*everyMs/)],
  ['an unknown option', { cron: '* * * * *', tz: 'UTC' }, errorMatching(TypeError, '"tz"')],
  ['an interval that is too short', { everyMs: 999 }, errorMatching(RangeError, /everyMs.*\b1000\b/)],
  ['an interval that is not a number', { everyMs: '5m' }, errorMatching(TypeError, 'everyMs')],
  [
    'a time zone without cron',
    { everyMs: 5_000, timeZone: 'UTC' },
    errorMatching(TypeError, /timeZone.*everyMs/),
  ],
  [
    'a time zone that does not exist',
    { cron: '* * * * *', timeZone: 'Mars/Base' },
    errorMatching(RangeError, 'Mars/Base'),
  ],
  [
    'a time zone that is not a string',
    { cron: '* * * * *', timeZone: 1 },
    errorMatching(TypeError, 'timeZone'),
  ],
  ['four fields', { cron: '* * * *' }, errorMatching(RangeError, '"* * * *"')],
  ['seven fields', { cron: '0 0 0 1 1 * 2020' }, errorMatching(RangeError, '0 0 0 1 1 * 2020')],
  ['a date', { cron: '2027-01-01T00:00:00' }, errorMatching(RangeError, '2027-01-01T00:00:00')],
  [
    'a minute that does not exist',
    { cron: '61 * * * *' },
    errorMatching(RangeError, /"61 \* \* \* \*".*minute/),
  ],
  ['a value that is not a string', { cron: 5 }, errorMatching(TypeError, 'cron')],
  ['a date that never occurs', { cron: '0 0 30 2 *' }, errorMatching(RangeError, '0 0 30 2 *')],
  ['an invalid time', { cron: '@reboot' }, errorMatching(RangeError, '@reboot')],
])('a schedule with %s is rejected', async (_, timing, error) => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await expect(queue.schedule('s', timing as Timing)).rejects.toThrow(error);
});
