import { describe, expect, it } from 'vitest';
import type { Conclave } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { mentioning } from '../../support/mentioning.js';
import { collectWarnings } from '../../support/warnings.js';

const minute = 60_000;
const day = 1_440 * minute;
const warning: unknown = expect.stringMatching(mentioning('report', 'unschedule'));

async function start(world: World, names = ['report']): Promise<Conclave> {
  const client = await world.client();
  for (const name of names) await client.queue('q').schedule(name, { everyMs: minute });
  client
    .queue('q')
    .work(() => {})
    .catch(() => {});
  return client;
}

async function jump(world: World, client: Conclave, ms: number): Promise<void> {
  world.jumpWall(client, ms);
  await world.advance(2 * minute);
}

describe('schedules that a wrong clock has advanced', () => {
  it('cause one warning in the process that takes over', async () => {
    const warnings = collectWarnings();
    await using world = await World.open({ trace: false });
    const first = await start(world, ['report', 'sync']);
    await jump(world, first, day);
    await world.run(first.close());
    expect(warnings).toEqual([]);

    const second = await start(world);
    await world.advance(minute);
    world.breakStreams(second, 'watch');
    world.compact();
    await world.advance(5 * minute);
    expect(warnings).toEqual([warning]);
  });

  it('cause a warning when the clock is corrected, and another if that recurs after the remedy', async () => {
    const warnings = collectWarnings();
    await using world = await World.open({ trace: false });
    const client = await start(world);
    for (const expected of [[warning], [warning, warning]]) {
      await jump(world, client, day);
      await jump(world, client, -day);
      expect(warnings).toEqual(expected);

      await client.queue('q').unschedule('report');
      await client.queue('q').schedule('report', { everyMs: minute });
      await world.advance(minute);
      const [{ last } = {}] = await client.queue('q').schedules();
      expect(last?.getTime()).toBeLessThanOrEqual(world.wallNow());
    }
  });

  it('cause no warning after a small correction', async () => {
    const warnings = collectWarnings();
    await using world = await World.open({ trace: false });
    const client = await start(world);
    await world.advance(minute);
    await jump(world, client, -4 * minute);
    expect(warnings).toEqual([]);
  });
});
