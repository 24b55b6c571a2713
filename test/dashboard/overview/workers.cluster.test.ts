import { expect, it } from 'vitest';
import { openOverview } from '../../../src/dashboard/overview/open-overview.js';
import { connect } from '../../../src/index.js';
import { Cluster } from '../../support/rig/cluster.js';
import { selectVersions, skipWithout } from '../../support/rig/etcd-version.js';
import { mails } from './fixture.js';

it.for(selectVersions(['installed', '3.7']))(
  'attributes jobs to their workers on etcd %s',
  async (version, context) => {
    skipWithout(version)(context);
    await using cluster = await Cluster.start({ version });
    const options = { endpoints: cluster.endpoints, sessionTtlMs: 60_000 };
    await using ada = await connect({ ...options, holder: 'ada' });
    await using bob = await connect({ ...options, holder: 'bob' });
    for (const worker of [ada, ada, bob]) {
      await worker.queue('mails').enqueue(1);
      await worker.queue('mails').receive();
    }
    await using overview = openOverview(ada);
    await expect
      .poll(() => overview.read({ view: 'queue', thing: mails }))
      .toMatchObject({
        workers: [
          { holder: { name: 'ada' }, running: 2 },
          { holder: { name: 'bob' }, running: 1 },
        ],
      });
  },
);
