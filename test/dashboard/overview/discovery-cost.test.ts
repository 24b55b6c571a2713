import { describe, expect, it, vi } from 'vitest';
import { checkPermissions } from '../../../src/cli/commands/doctor/store.js';
import type { CheckContext } from '../../../src/cli/commands/doctor/finding.js';
import { warnIfUnknown } from '../../../src/cli/hints/unknown-resource.js';
import { Namespaces } from '../../../src/dashboard/overview/cache/namespaces.js';
import { prefix } from '../../../src/index.js';
import { visitsDuring } from '../../support/visits.js';
import { fixtureForEach, times } from './fixture.js';
import { byFormat } from '../../support/queue-format.js';

const fixture = fixtureForEach();
const queues = ['conclave/queue/audit/', 'conclave/queue/mails/', 'conclave/queue/reports/'];
const elsewhere = ['billing/queue/invoices/', 'shop/queue/orders/'];

/** Counts how often `work` makes etcd visit all keys under each prefix. */
async function passesOver(starts: readonly string[], work: () => Promise<unknown>): Promise<number[]> {
  const requests = await visitsDuring(fixture.world, () => fixture.world.run(work()));
  const ranges = requests.flatMap(({ visits }) => visits);
  return starts.map(
    (start) =>
      ranges.filter(({ from, to = '' }) => from <= `${start}job/5` && (to === '\0' || to > `${start}ready/`))
        .length,
  );
}

describe.each(['waiting', 'finished'])('with queues of %s jobs in several namespaces', (state) => {
  async function fill(): Promise<void> {
    for (const start of [...queues, ...elsewhere]) {
      await fixture.putKeys([start + byFormat('floor/ready/0', 'live/arrivals')], '0000000000000001');
      await fixture.putKeys(times(300, (i) => `${start}job/${i}`));
      if (state === 'finished') await fixture.world.store.remove(prefix(`${start}job/`));
    }
  }

  it('the dashboard visits each queue once to find it, and never again', async () => {
    await fill();
    const all = [...queues, ...elsewhere];
    const first = await passesOver(all, async () => {
      expect((await fixture.overview.read({ view: 'home' })).summary.namespaces).toHaveLength(3);
    });
    expect(first).toEqual([1, 1, 1, 1, 1]);

    const requests = await visitsDuring(fixture.world, () => fixture.world.advance(20_000));
    const ranges = requests.flatMap(({ visits }) => visits);
    expect(ranges.filter(({ keys }) => keys > 300)).toEqual([]);
  });

  it('conclave.queues visits each queue of its namespace once', async () => {
    await fill();
    const list = async (): Promise<void> => {
      const names: string[] = [];
      for await (const name of fixture.api.queues()) names.push(name);
      expect(names).toEqual(['audit', 'mails', 'reports']);
    };
    expect(await passesOver([...queues, ...elsewhere], list)).toEqual([1, 1, 1, 0, 0]);
  });

  it('the CLI visits no queue to check a known name, and each queue once for its hints', async () => {
    await fill();
    using write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
    const passesFor = (name: string): Promise<number[]> =>
      passesOver([...queues, ...elsewhere], () => warnIfUnknown(fixture.api, { kind: 'queue', name }));

    expect(await passesFor('mails')).toEqual([0, 0, 0, 0, 0]);
    expect(await passesFor('mail')).toEqual([1, 1, 1, 1, 1]);
    expect(write.mock.calls.join('')).toMatch(/billing.*shop.*mails/);
  });
});

it('doctor visits no keys to find that a user may read all of them', async () => {
  await fixture.putKeys(times(300, (i) => `other/${i}`));
  using _ = vi.spyOn(AbortSignal, 'timeout').mockReturnValue(new AbortController().signal);
  const context = { conclave: fixture.api, hasLogin: true } as CheckContext;
  const requests = await visitsDuring(fixture.world, async () => {
    expect(await fixture.world.run(checkPermissions(context))).toMatchObject([{ verdict: 'warning' }]);
  });
  expect(requests.filter(({ keys }) => keys > 10)).toEqual([]);
});

it.each(['/registry/pods/', 'app/users/', 'app/config/'])(
  "a running dashboard does not visit another application's keys under %s again",
  async (start) => {
    await fixture.putKeys(times(2_000, (i) => `${start}${i}`));
    await fixture.namespaces();
    await fixture.putKeys(['app/lock/m/1']);

    const requests = await visitsDuring(fixture.world, () => fixture.world.advance(6_000));

    expect(requests.flatMap(({ visits }) => visits).filter(({ keys }) => keys > 200)).toEqual([]);
    expect(await fixture.namespaces()).toEqual(['app', 'conclave']);
  },
);

it('finds a new namespace that is nested in a known one', async () => {
  await fixture.namespaces();
  await fixture.putKeys(['conclave/eu/lock/m/1']);
  await fixture.world.advance(6_000);
  expect(await fixture.namespaces()).toEqual(['conclave', 'conclave/eu']);
});

it("finds a namespace within an hour after it has replaced another application's keys", async () => {
  await fixture.putKeys(times(300, (i) => `app/users/${i}`));
  fixture.watch({ view: 'locks' });
  await fixture.namespaces();
  await fixture.world.store.remove(prefix('app/'));
  await fixture.putKeys(['app/users/9/lock/m/1']);
  await fixture.world.advance(3_610_000);
  expect(await fixture.namespaces()).toEqual(['app/users/9', 'conclave']);
});

it('finds such a namespace even if the hour elapses during a search', async () => {
  const { world, api } = fixture;
  const stopping = new AbortController();
  const scope = { own: 'conclave', namespaces: undefined };
  const namespaces = new Namespaces(api.store, scope, { onChange: () => {}, signal: stopping.signal });
  const discover = (): Promise<void> => world.run(namespaces.discover().then(() => namespaces.ready()));
  await fixture.putKeys(times(300, (i) => `app/users/${i}`));
  await discover();
  await world.store.remove(prefix('app/'));
  await fixture.putKeys(['app/users/9/lock/m/1']);
  {
    using _ = vi.spyOn(api.store, 'txn').mockRejectedValueOnce(new Error('interrupts the search'));
    await discover();
  }

  await world.advance(3_610_000);
  await discover();
  await discover();

  const names = namespaces.shown.map(({ cache }) => cache.name);
  stopping.abort();
  expect(names).toEqual(['app/users/9', 'conclave']);
});
