import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../../src/index.js';
import { devServer } from '../../../src/testing/index.js';
import { conclave } from '../../cli/conclave-program.js';
import { programFolder } from '../../project/program.js';

it('a child process and a command of `queue work` receive the schedule and the occurrence', async () => {
  await using server = await devServer();
  await using client = await connect({ endpoints: [server.address] });
  const folder = programFolder();
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const handler = join(folder, 'handler.mjs');
  writeFileSync(handler, 'export default (job) => [job.schedule, job.scheduledAt.getTime()];');
  const withJob = async (name: string) => {
    const queue = client.queue(name);
    await queue.schedule('tick', '* * * * * *', null, { overlap: 'skip' });
    const job = await vi.waitUntil(async () => (await queue.jobs()).jobs[0], { timeout: 20_000 });
    await queue.unschedule('tick');
    return { queue, id: job.id, at: new Date(job.id.slice('tick@'.length)) };
  };
  const [child, command] = await Promise.all([withJob('child'), withJob('command')]);
  await command.queue.enqueue(null);

  const script =
    'console.log([process.env.CONCLAVE_JOB_SCHEDULE, process.env.CONCLAVE_JOB_SCHEDULED_AT].join())';
  const args = ['queue', 'work', 'command', '--until-empty', '--', process.execPath, '-e', script];
  const [{ stdout }] = await Promise.all([
    conclave(args, { CONCLAVE_ENDPOINTS: server.address }),
    child.queue.work(pathToFileURL(handler), { untilEmpty: true }),
  ]);

  expect(await child.queue.waitFor(child.id)).toMatchObject({ result: ['tick', child.at.getTime()] });
  expect(stdout).toBe(`tick,${command.at.toISOString()}\n,\n`);
});
