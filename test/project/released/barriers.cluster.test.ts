import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { type ArrivalOptions, type Conclave, prefix } from '../../../src/index.js';
import { sessionKey } from '../../../src/base/keys.js';
import { outcome } from '../../lock/observe.js';
import { Cluster } from '../../support/rig/cluster.js';
import { pollOptions } from '../../support/rig/timeouts.js';
import { current, releases } from './released.js';

let cluster: Cluster;

beforeAll(async () => {
  cluster = await Cluster.start();
});
afterAll(() => cluster.dispose());

describe.each(releases.map((each) => [each.commit, each] as const))('parties of %s', (namespace, release) => {
  it.each(['cyclic', 'double'])('count a replaced party and a retry once at a %s barrier', async (kind) => {
    const options = { endpoints: cluster.endpoints, namespace, sessionTtlMs: 60_000 };
    await using released = await release.load('conclave').connect(options);
    await using upgraded = await current.load('conclave').connect(options);
    const size = { parties: 3 };
    const arrive = (client: Conclave, party: ArrivalOptions = {}): Promise<unknown> =>
      outcome(
        kind === 'cyclic'
          ? client.cyclicBarrier('b', size).wait(party)
          : client.doubleBarrier('b', size).run(({ index }) => ({ index }), party),
      );
    const untilKeys = (start: string, count: number): Promise<void> =>
      vi.waitFor(async () => {
        const range = prefix(`${namespace}/${kind}-barrier/b/${start}`);
        expect((await upgraded.store.get(range)).count).toBe(count);
      }, pollOptions);
    const waiting = arrive(released);
    await untilKeys('in/', 1);

    const child = await upgraded.withSession();
    const lost = arrive(child);
    await untilKeys('in/', 2);
    // Ends the session, while its lease and its ticket remain.
    await upgraded.store.remove(sessionKey(namespace, child.leaseId));
    expect(await lost).toMatchObject({ code: 'SESSION_LOST' });
    const replaced = arrive(upgraded, { id: 'a' });
    await untilKeys('id/', 1);
    const latest = arrive(upgraded, { id: 'a' });
    expect(await replaced).toMatchObject({ code: 'CONFLICT' });
    await untilKeys('in/', 2);

    const passed = await Promise.all([waiting, latest, arrive(released)]);
    expect(passed).toMatchObject([{ index: 0 }, { index: 1 }, { index: 2 }]);
    await untilKeys('id/', 0);
  });
});
