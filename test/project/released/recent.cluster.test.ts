import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { connect } from '../../../src/index.js';
import { Cluster } from '../../support/rig/cluster.js';
import { run } from '../program.js';
import { releasesSince } from './released.js';

let cluster: Cluster;

beforeAll(async () => {
  cluster = await Cluster.start();
  for (const [namespace, keepRecent] of Object.entries({ records: 1, control: 0 })) {
    await using client = await connect({ endpoints: cluster.endpoints, namespace, sessionTtlMs: 60_000 });
    const queue = client.queue('q', { keepRecent });
    await queue.enqueueAll(['a', 'b', 'c', 'd', 'waiting'].map((id) => ({ id, value: 0 })));
    for (let i = 0; i < 4; i++) await (await queue.receive()).ack();
    expect((await queue.recent()).total > 0).toBe(keepRecent > 0);
  }
});
afterAll(() => cluster.dispose());

it.each(releasesSince('eed2243'))(
  '%s shows the same status with and without records',
  async (_, { folder }) => {
    const args = [join(folder, 'dist/cli/main.js'), 'status', '--endpoints', cluster.endpoints.join(',')];

    const output = await run(process.execPath, args, { cwd: folder }); // rejects if it reports a problem

    // The column between the counts is the age of the waiting job.
    expect(output).toMatch(/^q +control +1 +[\d.]+ ?m?s +0 +0\b.*\nq +records +1 +[\d.]+ ?m?s +0 +0\b/m);
  },
);
