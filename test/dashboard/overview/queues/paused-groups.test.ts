import { expect, it } from 'vitest';
import { reportOf } from '../../../../src/cli/commands/status/report.js';
import { visitsDuring } from '../../../support/visits.js';
import { fixtureForEach, mails, times } from '../fixture.js';

const fixture = fixtureForEach();

async function pausedGroups(): Promise<readonly string[]> {
  await fixture.world.advance(4_000);
  const { pausedGroups = [] } = await fixture.read({ view: 'queue', thing: mails });
  return pausedGroups.map(({ name }) => name);
}

it('lists a paused group that has no jobs, until it is resumed or its pause ends', async () => {
  const queue = fixture.api.queue('mails');
  await fixture.enqueue('mails', 1);
  expect(await pausedGroups()).toEqual([]);
  await queue.pause({ group: 'eu/acme' });
  await queue.setLimits({ group: 'limited', concurrency: 2 });
  expect(await pausedGroups()).toEqual(['eu/acme']);
  expect((await fixture.read({ view: 'queue', thing: mails })).pausedGroups).toMatchObject([
    { isPaused: true, pausedBy: { name: 'api' } },
  ]);

  await queue.pause({ group: 'brief', forMs: 10_000 });
  expect(await pausedGroups()).toEqual(['eu/acme', 'brief']);
  await queue.resume({ group: 'eu/acme' });
  expect(await pausedGroups()).toEqual(['brief']);
  await fixture.world.advance(5_000);
  expect(await pausedGroups()).toEqual([]);
});

it('names paused groups in the first status report, even beside a problem', async () => {
  await fixture.enqueue('mails', 1);
  for (const group of times(7, (i) => `t${i}`)) await fixture.api.queue('mails').pause({ group });
  await fixture.world.advance(60_000);
  const home = await fixture.read({ view: 'home' });
  const report = reportOf(home, Date.parse(home.summary.at), { width: Infinity, height: Infinity });
  expect(report.join('\n')).toMatch(/PAUSED GROUPS +WHY\nmails .* t0, t1, t2 \+4 +No worker/);
});

it('finds the changes that a compaction hid, and does not poll', async () => {
  const queue = fixture.api.queue('mails');
  await queue.pause({ group: 'a' });
  await fixture.putKeys(['conclave/queue/mails/limits/%/paused', 'conclave/queue/mails/limits/paused']);
  expect(await pausedGroups()).toEqual(['a']);
  fixture.world.partition(fixture.viewer, { refuses: true });
  await queue.resume({ group: 'a' });
  await queue.pause({ group: 'b' });
  await queue.pause({ group: 'c' });
  fixture.world.compact();
  fixture.world.heal(fixture.viewer);
  await fixture.world.advance(10_000);
  expect(await pausedGroups()).toEqual(['b', 'c']);

  const requests = await visitsDuring(fixture.world, () => fixture.world.advance(30_000));
  expect(requests.flatMap(({ visits }) => visits).filter(({ from }) => from.includes('/limits/'))).toEqual(
    [],
  );
});
