import { rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { programFolder, root, run } from '../../project/program.js';
import { Cluster } from '../../support/rig/cluster.js';
import { fromNpm, installTimeoutMs } from '../../support/rig/packages.js';

const cwd = programFolder();
afterAll(() => rmSync(cwd, { recursive: true }));
beforeAll(async () => {
  symlinkSync(join(await fromNpm('pino@10'), 'node_modules'), join(cwd, 'node_modules'));
}, installTimeoutMs);

const program = `
  import { connect } from 'conclave';
  import { pino } from 'pino';

  const log = pino();
  const logger = process.argv[3] === 'pino' ? log : console;
  const conclave = await connect({ endpoints: process.argv[2] ?? '', keepAlive: 'thread', logger });
  const queue = conclave.queue(process.argv[3] ?? '', { attempts: 1 });
  await queue.enqueue('hunter2', { id: 'a' });
  const job = await queue.receive();
  const error = await queue.waitFor('unknown').catch((error: unknown) => error);
  log.info({ job, error, err: error }, 'received');
  console.log({ job, error });
  await job.release();
  void queue.work(new URL('./handler.mjs', import.meta.url));
  await queue.waitFor('a');
  await conclave.shutdown();
`;

const handler = `export default (job) => {
  console.error('child', job);
  JSON.parse(job.value);
};`;

it('pino and console type-check, and log the failure of a child process without its value', async () => {
  await using cluster = await Cluster.start();
  writeFileSync(join(cwd, 'main.mts'), program);
  writeFileSync(join(cwd, 'handler.mjs'), handler);
  const flags = ['--strict', '--skipLibCheck', '--module', 'nodenext', '--types', 'node', '--ignoreConfig'];
  await run(join(root, 'node_modules/typescript/bin/tsc'), [...flags, 'main.mts'], { cwd });
  const outputOf = (logger: string): Promise<string> =>
    run('sh', ['-c', `node main.mjs ${cluster.endpoints.join(',')} ${logger} 2>&1`], { cwd });

  const [json, text] = await Promise.all([outputOf('pino'), outputOf('console')]);

  const lines = (json.match(/^\{"level".*/gm) ?? []).map((line) => JSON.parse(line) as unknown);
  const notFound = { code: 'NOT_FOUND', message: expect.stringContaining('unknown') as unknown };
  expect(lines).toHaveLength(5);
  expect(lines).toEqual(
    expect.arrayContaining([
      expect.objectContaining({ level: 40, msg: 'job attempt failed', queue: 'pino', id: 'a', attempt: 1 }),
      expect.objectContaining({ level: 50, msg: 'job dead-lettered', reason: 'failed' }),
    ]),
  );
  expect(lines[0]).toMatchObject({ job: { id: 'a', attempt: 1 }, error: notFound, err: notFound });
  expect(json).toMatch(/child \{\s+id: 'a',\s+attempt: 1,/);
  expect(text).toMatch(/conclave: job dead-lettered \{[^}]*id: 'a',[^}]*name: 'SyntaxError'/);
  expect(json + text).not.toContain('hunter2');
});
