import { describe, expect, it } from 'vitest';
import { reportOf } from '../../../../src/cli/commands/status/report.js';
import type { BarrierView, ResourceId } from '../../../../src/dashboard/overview/views.js';
import type { BarrierEntry, Conclave } from '../../../../src/index.js';
import { remove } from '../../../../src/store/model/operations.js';
import { fixtureForEach, hang, problem, times } from '../fixture.js';

const fixture = fixtureForEach();
const thing: ResourceId = { namespace: 'conclave', kind: 'doubleBarrier', name: 'export' };
const hung = { id: 'us', holder: { name: 'worker' } };

const barrierOf = (client: Conclave) => client.doubleBarrier('export', { parties: 3 });

/** `api` enters as `eu` and `asia`, and `worker` as `us`. */
function enterAll(first = fixture.api): Promise<[BarrierEntry, BarrierEntry, BarrierEntry]> {
  return fixture.world.run(
    Promise.all([
      barrierOf(first).enter({ id: 'eu' }),
      barrierOf(fixture.api).enter({ id: 'asia' }),
      barrierOf(fixture.worker).enter({ id: 'us' }),
    ]),
  );
}

async function viewAfter(seconds: number): Promise<BarrierView | undefined> {
  await fixture.world.advance(seconds * 1_000);
  return (await fixture.read({ view: 'barrier', thing })).barrier;
}

async function status(): Promise<string> {
  const home = await fixture.read({ view: 'home' });
  return reportOf(home, Date.parse(home.summary.at), { width: Infinity, height: Infinity }).join('\n');
}

describe('a party that hangs inside a double barrier', () => {
  it('is named on the page, in the problem and in the status report', async () => {
    const [eu, asia] = await enterAll();
    await fixture.wait(Promise.all([eu.leave(), asia.leave()]));

    const barrier = await viewAfter(61);

    expect(barrier).toMatchObject({ phase: 'leaving', arrived: 2, awaited: [hung], awaitedCount: 1 });
    expect(barrier?.problem).toMatchObject({
      title: '1 party still inside',
      processes: [{ name: 'worker' }],
    });
    expect(barrier?.problem?.text).toMatch(/^worker \(id us, \S+:\d+\) is still inside .* 2 of 3 parties/);
    expect(await status()).toMatch(/^export +double +leaving +2 of 3 .* worker \(us\)$/m);
  });

  it('is named by the jobs and processes that wait for it', async () => {
    const { api, worker } = fixture;
    await fixture.enqueue('mails', 2);
    await fixture.work(api.queue('mails'), () => barrierOf(api).run(() => {}), { concurrency: 2 });
    await fixture.wait(barrierOf(worker).run(hang));

    const barrier = await viewAfter(61);

    expect(barrier?.problem?.consequences[0]?.text).toContain('barrier export, which waits for worker');
    const { process } = await fixture.read({ view: 'process', process: barrier!.parties[0]!.holder! });
    expect(process.waits).toMatchObject(times(2, () => ({ holders: [{ name: 'worker' }] })));
  });

  it('is named after another party threw, because the others still wait for it', async () => {
    const { api, viewer, worker } = fixture;
    await fixture.wait(barrierOf(worker).enter({ id: 'us' }));
    await fixture.wait(barrierOf(viewer).run(() => {}));
    await fixture.wait(barrierOf(api).run(() => Promise.reject(new Error('disk full'))));

    const brokenBy = { name: 'api', hasThrown: true };
    expect(await viewAfter(61)).toMatchObject({ phase: 'leaving', awaited: [hung], brokenBy });
    expect(await fixture.problems()).toEqual([problem('warning', 'worker', 'api threw an error')]);
  });

  it('is named after the others stopped waiting, because it blocks the next round', async () => {
    const [eu, asia] = await enterAll();
    await fixture.wait(Promise.all([eu.leave({ timeoutMs: 1_000 }), asia.leave()]));

    expect(await viewAfter(61)).toMatchObject({
      phase: 'inside',
      parties: [hung],
      brokenBy: { name: 'api' },
    });
    expect(await fixture.problems()).toEqual([problem('warning', 'worker', 'no new round')]);
    expect(await status()).toMatch(/inside \(broken\) +1 of 3 .* worker \(us\)$/m);
  });
});

it('names a party that died inside before any other party has noticed', async () => {
  const [eu] = await enterAll(fixture.viewer);
  expect(await viewAfter(61)).not.toHaveProperty('problem');
  await fixture.world.store.txn({ then: [remove(eu.key)] });

  expect(await viewAfter(2)).toMatchObject({ phase: 'inside', arrived: 2, brokenBy: { name: 'viewer' } });
});

it.each(['cyclicBarrier', 'doubleBarrier', 'latch'] as const)(
  'a %s that lacks parties shows the ids that have arrived',
  async (kind) => {
    const { api, world } = fixture;
    for (const id of ['eu/1', undefined]) {
      if (kind === 'latch') await api.latch('b', { count: 3 }).arrive(id);
      else if (kind === 'cyclicBarrier') await fixture.wait(api[kind]('b', { parties: 3 }).wait({ id }));
      else await fixture.wait(api[kind]('b', { parties: 3 }).enter({ id }));
    }
    await world.advance(61_000);

    const { page } = await fixture.read({ view: 'barriers', search: 'EU/1' });

    expect(page.rows).toMatchObject([{ parties: [{ id: 'eu/1' }, {}], matches: [{ id: 'eu/1' }] }]);
    expect(await fixture.problems()).toEqual([problem('warning', 'eu/1 and api have arrived')]);
    expect(await status()).toMatch(/arriving +2 of 3 .* api \(eu\/1\), api/);
  },
);
