import { describe, expect, it } from 'vitest';
import { openOverview } from '../../../src/dashboard/overview/open-overview.js';
import { Metrics } from '../../../src/dashboard/ui/metrics.js';
import { fixtureForEach } from '../overview/fixture.js';

const fixture = fixtureForEach();

async function scrapeAfter(ms: number): Promise<string> {
  await fixture.world.advance(ms);
  return fixture.world.run(new Metrics(fixture.overview).text());
}

describe.each([
  {
    reason: 'password',
    start: () => fixture.world.rotatePassword(fixture.viewer),
    stop: () => fixture.world.updatePassword(fixture.viewer),
  },
  {
    reason: 'permission denied',
    start: () => fixture.world.deny(fixture.viewer, 'conclave/'),
    stop: () => fixture.world.allow(fixture.viewer),
  },
])('a rejection by etcd ($reason)', ({ reason, start, stop }) => {
  it('is reported with its reason until it is over', async () => {
    await fixture.api.mutex('orders').acquire();
    const healthy = await scrapeAfter(0);
    expect(healthy).toContain('conclave_up 1');

    start();
    expect(await scrapeAfter(10_000)).toContain('conclave_up 0');
    expect(await fixture.problems()).toEqual([expect.stringMatching(`^critical: .*${reason}`)]);

    stop();
    expect(await scrapeAfter(10_000)).toBe(healthy);
  });

  it('is reported by the first scrape', async () => {
    start();
    expect(await scrapeAfter(0)).toContain('conclave_up 0');
    stop();
    expect(await scrapeAfter(10_000)).toContain('conclave_up 1');
  });
});

it('recovers if a revoked role is granted again for only some namespaces', async () => {
  const { world, viewer } = fixture;
  await using overview = openOverview(viewer, { namespaces: ['a', 'b'] });
  const scrape = () => world.run(new Metrics(overview).text());
  expect(await scrape()).toContain('conclave_up 1');
  for (const start of ['a/', 'b/']) world.deny(viewer, start);
  await world.advance(10_000);
  expect(await scrape()).toContain('conclave_up 0');
  world.allow(viewer, 'b/');
  await world.advance(10_000);
  expect(await scrape()).toContain('conclave_up 1');
});

it('reports for how long a delayed job has been overdue', async () => {
  await fixture.enqueue('mails', 1, { delayMs: 10_000 });
  await fixture.api.close();
  expect(await scrapeAfter(0)).not.toMatch(/^conclave_queue_overdue/m);
  expect(await scrapeAfter(35_000)).toMatch(/^conclave_queue_overdue_job_seconds.*"mails"\} 2\d\b/m);
});
