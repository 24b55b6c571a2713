import { rmSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/index.js';
import { conclave as program } from '../cli/conclave-program.js';
import { outcome } from '../lock/observe.js';
import { programFolder, run } from '../project/program.js';
import { Cluster } from '../support/rig/cluster.js';
import { documentedSnippet } from './document.js';

// runbooks.md: runbooks
it('if live keys fill etcd, the commands of doctor and the runbook free the space and disarm the alarm', async () => {
  const quotaBytes = 6_000_000;
  await using cluster = await Cluster.start({ flags: [`--quota-backend-bytes=${quotaBytes}`] });
  const endpoints = cluster.endpoints.join(',');
  const cwd = programFolder();
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const env = {
    ETCDCTL_ENDPOINTS: endpoints,
    CONCLAVE_ENDPOINTS: endpoints,
    PATH: `${cwd}:${process.env['PATH']}`,
  };
  const shell = (code: string) => run('bash', ['-euo', 'pipefail', '-c', code], { cwd, env });
  const { code: runbook } = documentedSnippet('commands: over quota');
  await using client = await connect({
    endpoints: cluster.endpoints,
    namespace: 'shop',
    sessionTtlMs: 60_000,
  });
  const queue = client.queue("bob's exports");
  const large = 'x'.repeat(200_000);
  for (let i = 0; i < 5; i++) {
    await queue.enqueueAll([{ value: large }, { value: i }]);
    await (await queue.receive()).fail(new Error('failed'));
    await (await queue.receive()).ack(large);
  }
  await shell(runbook);
  while ((await client.store.maintenance.alarms()).alarms.length === 0) await outcome(queue.enqueue(large));

  const { status, stdout } = await program(['doctor', '--namespace', 'shop'], env);
  expect(status).toBe(1);
  expect(stdout).toMatch(/^problem +space .*NOSPACE.*live keys/m);
  expect(stdout).not.toContain('defragment');
  const commands = stdout.match(/conclave queue .*/g) ?? [];
  expect(commands.map((command) => command.split(' ')[2]).sort()).toEqual([
    'clear',
    'clear-finished',
    'drop',
  ]);
  await shell(['unset CONCLAVE_ENDPOINTS', ...commands].join('\n'));
  const printed = await shell(runbook);

  expect(Number(/"dbSize":(\d+)/.exec(printed)?.[1])).toBeLessThan(quotaBytes / 10);
  expect(await cluster.etcdctl('alarm', 'list')).toBe('');
  expect(await queue.enqueue(large)).toMatchObject({ created: true });
});
