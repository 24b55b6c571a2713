import { expect, it, vi } from 'vitest';
import { sleep } from '../../../src/base/runtime.js';
import type { ViewRequest } from '../../../src/dashboard/overview/views.js';
import { fixtureForEach, mails } from './fixture.js';

const fixture = fixtureForEach();

it('reports a frozen etcd within 15 s on open pages, and on pages that are opened before it is detected', async () => {
  const requests = (id: string, state: 'ready' | 'dead'): readonly ViewRequest[] => [
    { view: 'home', search: id },
    { view: 'job', thing: mails, id },
    { view: 'queue', thing: mails, state },
    { view: 'queue', thing: mails, state, group: id },
    { view: 'queue', thing: mails, state: 'all', search: id },
    { view: 'queue', thing: mails, recent: state === 'dead' ? 'dead' : 'all' },
  ];
  await fixture.enqueue('mails', 2);
  const open = requests('0', 'ready').map((request) => fixture.watch(request));
  await fixture.world.advance(2_000);

  fixture.world.partition(fixture.viewer);
  const opened = requests('1', 'dead').map((request) => fixture.watch(request));
  await fixture.world.advance(14_000);

  for (const watchers of [open, opened])
    expect(watchers.map(({ views }) => views.at(-1)?.summary.store.isAnswering)).toEqual(
      watchers.map(() => false),
    );
  fixture.world.heal(fixture.viewer);
});

it('shows no member as healthy during an outage, and reads the members as soon as it ends', async () => {
  const { world, viewer } = fixture;
  const status = { header: { clusterId: 1n, memberId: 1n }, leader: 1n, version: '3.6.14', dbSizeBytes: 1n };
  vi.spyOn(viewer.store.identity, 'isOther').mockReturnValue(false);
  const readStatus = vi.spyOn(viewer.store.maintenance, 'status').mockImplementation(async () => {
    await viewer.store.get('conclave/probe', { timeoutMs: 2_000 });
    await sleep(viewer.store.runtime, 300); // longer than the interval between snapshots
    return status as never;
  });
  const { views } = fixture.watch({ view: 'home' });
  const states = () => views.map(({ summary: { store } }) => [store.isAnswering, store.members[0]?.error]);
  await world.advance(25_000);
  expect(states()).toEqual([[true, undefined]]);
  expect(readStatus).toHaveBeenCalledTimes(3);

  world.partition(viewer);
  await world.advance(19_000);
  expect([states()[1], states().at(-1)]).toEqual([
    [false, 'unknown'],
    [false, 'unreachable'],
  ]);

  world.heal(viewer);
  while (!views.at(-1)?.summary.store.isAnswering) await world.advance(100);
  await world.advance(1_000);
  expect(states().at(-1)).toEqual([true, undefined]);
  expect(states()).not.toContainEqual([true, 'unreachable']);
  expect(JSON.stringify(views)).not.toContain('Unhealthy etcd member');
});
