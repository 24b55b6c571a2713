import { beforeEach, expect, it } from 'vitest';
import { Cluster } from '../../../support/rig/cluster.js';
import { guardMs } from '../../../support/rig/timeouts.js';
import { callGateway } from './gateway.js';
import { MemberClocks } from './member-clock.js';
import { skipIf } from './skip.js';
import { lacks } from './tools.js';
import { chaosVersion } from './version.js';

beforeEach(skipIf(lacks('etcd') ?? lacks('gcc')));

it("a ten-minute lease expires when the member's clock jumps ahead by ten minutes", async () => {
  using clocks = new MemberClocks(1);
  await using cluster = await Cluster.start({ version: chaosVersion, enter: clocks.enter });
  const [endpoint = ''] = cluster.endpoints;
  const { ID } = await callGateway(endpoint, 'lease/grant', { TTL: 600 });
  const exists = async (): Promise<boolean> =>
    Number((await callGateway(endpoint, 'lease/timetolive', { ID }))['TTL'] ?? 0) > 0;
  expect(await exists()).toBe(true);
  clocks.set(0, { aheadMs: 600_000 });
  await expect.poll(exists, { timeout: guardMs }).toBe(false);
});
