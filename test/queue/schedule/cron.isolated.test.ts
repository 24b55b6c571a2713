// Isolated, because a process warns of a limited number of expressions.
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { inspect } from 'node:util';
import { queryObjects } from 'node:v8';
import type { Queue } from '../../../src/index.js';
import { calendarOf } from '../../../src/queue/schedule/calendar.js';
import { World } from '../../../src/testing/index.js';
import { errorMatching } from '../../support/error-matching.js';
import { collectWarnings } from '../../support/warnings.js';

let world: World;
let queue: Queue;

beforeEach(async () => {
  world = await World.open({ trace: false });
  queue = (await world.client()).queue('q');
});

afterEach(async () => {
  vi.restoreAllMocks();
  await world[Symbol.asyncDispose]();
});

describe('an expression in another dialect', () => {
  it.each([
    ['0 12 ? * 2-6 *', 'month 2-6', '"0 12 * * MON-FRI"'],
    ['0 0 12 ? * 2', '"TUE"', '"MON"'],
    ['0 0 12 ? * 6#3,7L', '"SAT#3,SUNL"', '"FRI#3,SATL"'],
    ['0 0 */2 * MON', 'day or its weekday', '"+MON"'],
    ['0 0 1-7 * */7', 'day or its weekday', '"+*/7"'],
    ['0 0 * * 0-SUN', 'only Sunday', '"SUN-SAT"'],
    ['? 3 * * *', 'minute ?', '"*"'],
  ])('%s is stored unchanged, with one warning', async (cron, reading, advice) => {
    const warnings = collectWarnings();

    await queue.scheduleAll('set', [{ name: 'a', when: cron }]);
    expect(await queue.schedule('b', cron)).toMatchObject({ cron });

    expect(warnings).toHaveLength(1);
    for (const part of [cron, reading, advice]) expect(warnings[0]).toContain(part);
  });

  it('is suspected in a step of weekdays, which Quartz ends on Saturday', async () => {
    const warnings = collectWarnings();
    await queue.schedule('s', '0 0 12 ? * MON/2');
    expect(warnings).toEqual([expect.stringContaining('"MON-SAT/2"')]);
  });

  it('is suspected in a wrapped range of numbered weekdays', async () => {
    const warnings = collectWarnings();
    await queue.schedule('s', '0 0 12 ? * FRI-MON');
    await queue.schedule('s', '0 0 12 ? * 6-2');
    expect(warnings).toEqual([expect.stringMatching(/"SAT-TUE".*"FRI-MON"/)]);
  });

  it('is not suspected in an unambiguous expression', async () => {
    const warnings = collectWarnings();
    const withSeconds = ['0 0 12 * * ?', '0 0 12 ? * FRI#3,SATL', '0 0 12 ? * 0-4', '0 0 9 * * 1-5'];
    const withSteps = ['0 0 */2 * *', '0 0 * * */2', '0 0 */2 * +MON', '0 0 1-31/2 * MON'];
    for (const cron of ['@daily', '0 0 ? * 1', '0 0 12 ? * 1-7', ...withSeconds, ...withSteps])
      await queue.schedule('s', cron);
    expect(warnings).toEqual([]);
  });

  it('does not flood the log if every tenant has one', async () => {
    const warnings = collectWarnings();
    for (let minute = 0; minute < 60; minute++) await queue.schedule('s', `${minute} 1 ? * 2 *`);
    expect(warnings.length).toBeLessThanOrEqual(20);
  });
});

it.each([
  ['0 9:30 * * *', '(9:30)'],
  ['Jan 5 2030 9:30 AM', 'five fields'],
  ['CRON_TZ=Asia/Tokyo 0 3 * * *', '(CRON_TZ=Asia/Tokyo)'],
  ['0 0 32 * *', 'for day. '],
  ['0 0 0 1 1 * 2030', 'number of fields'],
  ['@fortnightly', 'unknown alias'],
  ['0 18 ? * MON-FRI *', '"0 18 * * MON-FRI"'],
  ['0/15 * * * ? *', '"*/15 * * * *"'],
  ['60/5 * * * *', 'minute (0-59)'],
  ['5/0 * * * *', 'stepping: 0'],
  ['0 25-6 * * *', 'for hour. '],
  ['0 0 1 5-0 *', 'for month. '],
  ['0 0 * * 8-1', 'for dayOfWeek. '],
  ['0 23-6/0 * * *', 'stepping: 0'],
  ['0 23-6/25 * * *', 'steps cannot be greater'],
  ['0 22-6L * * *', 'illegal characters'],
  ['0 0 1 Monday *', '(Monday)'],
  ['0 0 * * Mondays', 'name'],
  ['0 0 31-30/30 2 *', 'never fires'],
  ['0 22-6 ? * MON-FRI *', '"0 22-6 * * MON-FRI"'],
  ['0/5 0 30 2 *', 'never fires'],
  ['0/5 0 0 1 1 * 2030', 'number of fields'],
  ['cron(0/15 * * * ? *)', '"*/15 * * * *"'],
])('%s is rejected with a reason in the terms of the caller', async (cron, reason) => {
  const error = await queue.schedule('s', cron).catch((thrown: unknown) => thrown);

  expect(error).toBeInstanceOf(RangeError);
  for (const part of ['schedule "s"', cron, reason]) expect(String(error)).toContain(part);
  expect(String(error)).not.toMatch(/CronPattern|configuration|seven/);
});

it.each([
  ['a long expression', { cron: `${'1,'.repeat(50_000)}1 * * * *` }],
  ['many fields', { cron: '* '.repeat(900) }],
  ['much whitespace', { cron: `*${' '.repeat(100_000)}*` }],
  ['a long invalid field', { cron: `${'x'.repeat(1_900)} * * * *` }],
  ['a long expression that never fires', { cron: `${'1,'.repeat(900)}1 0 30 2 *` }],
  ['a long time zone', { cron: '@daily', timeZone: 'x'.repeat(100_000) }],
])('the error for %s is short', async (_, when) => {
  const error = await queue.schedule('s', when).catch((thrown: unknown) => thrown);

  expect(error).toBeInstanceOf(RangeError);
  expect(String(error).length).toBeLessThan(600);
  expect(inspect(error).length).toBeLessThan(10_000);
});

it('a stored expression above the limit fires and can be declared again, but not changed or copied', async () => {
  const warnings = collectWarnings();
  const cron = `${'14,'.repeat(1_000)}14 * * * *`;
  await queue.schedule('s', '@yearly');
  const [kv] = (await world.store.get('conclave/queue/q/schedule/s')).kvs;
  await world.store.put(kv!.key, Buffer.from(kv!.value).toString().replace('@yearly', cron));

  await queue.schedule('s', cron);
  await queue.scheduleAll('set', [{ name: 's', when: cron, value: 'new' }]);
  await world.advance(60_000);

  expect(await queue.get('s@2023-11-14T22:14:00.000Z')).toMatchObject({ value: 'new' });
  expect(warnings).toEqual([expect.stringContaining('2000')]);
  await expect(queue.schedule('s', `1,${cron}`)).rejects.toThrow(errorMatching(RangeError, '2000'));
  const others = [
    { name: 'valid', when: '@daily' },
    { name: 'copy', when: cron },
  ];
  await expect(queue.scheduleAll('set', others)).rejects.toThrow(errorMatching(RangeError, '"copy"'));
  expect(await queue.schedules()).toMatchObject([{ name: 's', cron }]);
});

it('an expression above the limit times out in an outage, because it may be stored', async () => {
  const client = await world.client();
  world.partition(client);
  const scheduling = client.queue('q').schedule('s', '0 0 1 1 *'.padStart(3_000, '0'));
  await expect(world.run(scheduling)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
});

// A new version of the parser must not change the meaning of a stored schedule. Today is Tuesday, 2023-11-14.
describe('a list', () => {
  it.each([
    ['0 0 *,1 * MON', '2023-11-15'],
    ['0 0 ?,1 * MON', '2023-11-15'],
    ['0 0 1,* * MON', '2023-11-15'],
    ['0 0 1 * *,MON', '2023-11-15'],
    ['0 0 *,L * MON', '2023-11-20'],
    ['0 0 L,* * MON', '2023-11-20'],
    ['0 0 * * SUN-SUN', '2023-11-15'],
    ['0 0 LW * *', '2023-11-30'],
  ])('%s fires next on %s', async (cron, next) => {
    expect(await queue.schedule('s', cron)).toMatchObject({ cron, next: new Date(next) });
  });

  it('cannot contain LW', async () => {
    await expect(queue.schedule('s', '0 0 1,LW * *')).rejects.toThrow(errorMatching(RangeError, 'LW cannot'));
  });
});

// It is now 2023-11-14T22:13:20Z.
describe.each([
  ['0/5 * * * *', '0-59/5 * * * *', '2023-11-14T22:15Z'],
  ['9/50 * * * * *', '9-59/50 * * * * *', '2023-11-14T22:13:59Z'],
  ['1,2/30,3-9/2,4/15,*/40 * * * *', '1,2-59/30,3-9/2,4-59/15,*/40 * * * *', '2023-11-14T22:19Z'],
  ['0 5/6 * * *', '0 5-23/6 * * *', '2023-11-14T23:00Z'],
  ['0 0 0 1/10,L * ?', '0 0 0 1-31/10,L * ?', '2023-11-21T00:00Z'],
  ['0 0 1 mar/3 *', '0 0 1 mar-12/3 *', '2023-12-01T00:00Z'],
  ['0 0 1 FEB-JUN/2,10/4 *', '0 0 1 FEB-JUN/2,10-12/4 *', '2024-02-01T00:00Z'],
  ['0 0 * * MON/6', '0 0 * * MON-7/6', '2023-11-19T00:00Z'],
  ['0 0 * * SUN/4', '0 0 * * SUN-7/4', '2023-11-16T00:00Z'],
  ['0 0 1 * +1/3', '0 0 1 * +1-7/3', '2024-01-01T00:00Z'],
  ['0 22-6 * * *', '0 22-23,0-6 * * *', '2023-11-14T23:00Z'],
  ['0 12,22-6/3 * * *', '0 12,22-23/3,1-6/3 * * *', '2023-11-15T01:00Z'],
  ['59-0 50-5 * * * *', '59,0 50-59,0-5 * * * *', '2023-11-14T22:50:00Z'],
  ['0 0 31-2,L * *', '0 0 31,1-2,L * *', '2023-11-30T00:00Z'],
  ['0 0 1 NOV-FEB *', '0 0 1 NOV-DEC,JAN-FEB *', '2023-12-01T00:00Z'],
  ['0 9 * * FRI-MON', '0 9 * * FRI-SAT,SUN-MON', '2023-11-17T09:00Z'],
  ['0 9 * * 6-0', '0 9 * * 6,0', '2023-11-18T09:00Z'],
  ['0 9 * * 7-1', '0 9 * * 0-1', '2023-11-19T09:00Z'],
  ['0 9 * * SAT-0/1', '0 9 * * SAT,SUN', '2023-11-18T09:00Z'],
  ['0 9 * * SAT-MON#1', '0 9 * * SAT#1,SUN-MON#1', '2023-12-02T09:00Z'],
  ['0 9 1 * +Saturday-monday', '0 9 1 * +SAT,SUN-MON', '2024-01-01T09:00Z'],
  ['0 0 1 January,APRIL/3 *', '0 0 1 Jan,APR-12/3 *', '2024-01-01T00:00Z'],
  ['0 9 * * FridayL,monday#3', '0 9 * * FriL,mon#3', '2023-11-20T09:00Z'],
])('the expression %s', (cron, stored, next) => {
  it(`is stored as ${stored}, and fires next at ${next}`, async () => {
    const expected = [{ cron: stored, next: new Date(next) }];
    expect(await queue.scheduleAll('set', [{ name: 's', when: cron }])).toMatchObject(expected);
    expect(await queue.schedules()).toMatchObject(expected);
  });

  it('can be declared again in either form without a write', async () => {
    for (const when of [cron, { cron }, stored, cron]) {
      await queue.schedule('s', when);
      await world.advance(1_000);
    }
    expect((await world.store.get('conclave/queue/q/schedule/s')).kvs).toMatchObject([{ version: 1n }]);
  });
});

describe('a time zone', () => {
  it.each([
    ['BST', 'Asia/Dhaka', '14 4 * * *'],
    ['CST', 'America/Chicago', '14 16 * * *'],
    ['PST', 'America/Los_Angeles', '14 14 * * *'],
    ['IST', 'Asia/(Calcutta|Kolkata)', '44 3 * * *'],
  ])('%s causes one warning that names %s, and fires there', async (timeZone, resolved, cron) => {
    const warnings = collectWarnings();

    await queue.scheduleAll('set', [{ name: 'a', when: { cron, timeZone } }]);
    await queue.schedule('b', { cron, timeZone: timeZone.toLowerCase() });
    await world.advance(60_000);

    expect(warnings).toEqual([expect.stringMatching(`"${timeZone}".*"${resolved}"`)]);
    expect((await queue.schedules())[0]).toMatchObject({ timeZone, last: new Date('2023-11-14T22:14Z') });
  });

  it.each(['UTC', 'gmt', 'Europe/London', 'EST5EDT', 'Cuba'])('%s causes no warning', async (timeZone) => {
    const warnings = collectWarnings();
    await queue.schedule('s', { cron: '@daily', timeZone });
    expect(warnings).toEqual([]);
  });
});

describe('the cost of an expression', () => {
  it('includes no formatter of its own', async () => {
    const when = { cron: '1 2 3 * *', timeZone: 'Asia/Tokyo' };
    await queue.schedule('first', when);
    const formatter = vi.spyOn(Intl, 'DateTimeFormat');

    await queue.schedule('second', when);

    expect(formatter).not.toHaveBeenCalled();
  });

  it('includes no table of years', async () => {
    const bytesInUse = (): number => {
      queryObjects(Promise, { format: 'count' }); // collects garbage first
      return process.memoryUsage().heapUsed;
    };
    const parse = () => calendarOf({ cron: '1 2 3 * *', timeZone: 'UTC' }, 0, 'test');
    await parse();
    const before = bytesInUse();

    const calendars = await Promise.all(Array.from({ length: 500 }, parse));

    expect((bytesInUse() - before) / calendars.length).toBeLessThan(5_000);
  });
});

it('accepts the rarest dates', async () => {
  for (let weekday = 0; weekday < 7; weekday++) await queue.schedule('s', `0 0 29 2 +${weekday}`);
  await expect(queue.schedule('s', '0 0 30 2 *')).rejects.toThrow(RangeError);
});
