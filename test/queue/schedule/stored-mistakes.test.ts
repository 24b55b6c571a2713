import { describe, expect, it } from 'vitest';
import { type Timing, toText } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { errorMatching } from '../../support/error-matching.js';
import { collectWarnings } from '../../support/warnings.js';

const utc = (cron: string): Timing => ({ cron, timeZone: 'UTC' });

describe.each<[string, Timing, unknown, typeof Error, string]>([
  ['the daily expression of AWS', utc('0 14 * * ? *'), null, RangeError, '"0 14 * * *"'],
  ['"?" as the month of five fields', utc('14 * * ? *'), null, RangeError, 'month'],
  ['a timestamp as everyMs', { everyMs: 1.8e12 }, null, RangeError, 'everyMs'],
  ['options as its value', utc('14 * * * *'), { catchUp: 'all', priority: 1 }, TypeError, 'after the value'],
])('a schedule with %s', (title, when, value, type, advice) => {
  it('is rejected, with the rest of its set', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    const set = [
      { name: 'valid', when: '@daily' },
      { name: 's', when, value },
    ];

    await expect(queue.schedule('s', when, value)).rejects.toThrow(errorMatching(type, advice));
    await expect(queue.scheduleAll('app', set)).rejects.toThrow(errorMatching(type, advice));
    expect(await queue.schedules()).toEqual([]);
  });

  it('keeps firing if it is already stored, and can be declared again, but not copied', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue(title);
    const warnings = collectWarnings();
    await queue.schedule('s', '@yearly');
    const [kv] = (await world.store.get(`conclave/queue/${encodeURIComponent(title)}/schedule/s`)).kvs;
    const record = JSON.parse(toText(kv!.value)) as { job: object; since: number };
    const since = record.since + 40_000 - (when.everyMs ?? 0);
    const stored = JSON.stringify({ ...record, since, timing: when, job: { ...record.job, value } });
    await world.store.put(kv!.key, stored);

    await queue.schedule('s', when, value);
    expect((await world.store.get(kv!.key)).kvs).toMatchObject([{ version: 2n }]);
    await queue.scheduleAll('app', [{ name: 's', when, value }]);
    await world.advance(60_000);

    expect(await queue.get('s@2023-11-14T22:14:00.000Z')).toMatchObject({ value });
    expect(warnings).toEqual([expect.stringContaining(advice)]);
    await expect(queue.schedule('copy', when, value)).rejects.toThrow(type);
  });
});

it.each([
  { priority: 1, group: 'a' },
  { overlap: 0.5 },
  { catchUp: 'all', report: 'sales' },
  { signal: 'buy' },
])('%j is a value, and not options', async (value) => {
  await using world = await World.open();

  expect(await (await world.client()).queue('q').schedule('s', '@daily', value)).toMatchObject({ value });
});
