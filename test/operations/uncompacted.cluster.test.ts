import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { connect } from '../../src/index.js';
import { conclave as cli } from '../cli/conclave-program.js';
import { jsonLines } from '../cli/fixture.js';
import { RecordingLogger } from '../client/logging/recording-logger.js';
import { Cluster } from '../support/rig/cluster.js';

const quotaBytes = 16 * 2 ** 20;
const jobBytes = 25_000;

it('jobs that write twice the quota of an etcd without compaction all run, and doctor reports it', async () => {
  const flags = [`--quota-backend-bytes=${quotaBytes}`];
  await using cluster = await Cluster.start({ version: '3.7', members: 3, flags });
  const { endpoints } = cluster;
  const logger = new RecordingLogger();
  await using producer = await connect({ endpoints, logger });
  await using worker = await connect({ endpoints, logger });
  const total = Math.ceil((2 * quotaBytes) / jobBytes);
  let done = 0;
  const working = worker.queue('mails').work(() => {
    done++;
  });

  for (let i = 0; i < total; i++) {
    await producer.queue('mails').enqueue('x'.repeat(jobBytes));
    await sleep(50); // at full speed, the jobs would fill this small quota before a client's first check
  }

  await expect.poll(() => done).toBe(total);
  await Promise.all([worker.shutdown(), working]);
  expect(await producer.mutex('orders/42').run(() => 'acquired')).toBe('acquired');
  expect(logger.lines).toContainEqual(
    expect.objectContaining({ message: expect.stringContaining('autoCompact') as string }),
  );
  const { stdout } = await cli(['doctor', '--json', '--endpoints', endpoints.join()]);
  expect(jsonLines(stdout)).toContainEqual(expect.objectContaining({ check: 'history', verdict: 'warning' }));
}, 240_000);
