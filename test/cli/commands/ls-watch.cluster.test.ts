import { expect, it } from 'vitest';
import { commandLine, jsonLines } from '../fixture.js';
import { Terminal } from '../terminal.js';
import { until } from '../conclave-program.js';

const cli = commandLine();

it('conclave ls --watch | cat prints a line for each change and resumes after an outage', async () => {
  await cli.cluster.etcdctl('put', 'conclave/lock/orders%2F42/694d', ''); // has no lease, so it outlasts the outage
  await using json = cli.start('ls', '--watch', '--json');
  await using program = cli.start('ls', '--watch');
  await program.printed('mutex orders/42: held by');
  await json.printed('694d');
  await cli.cluster.kill(0);
  await until(() => program.stderr !== '', 'it reports the outage');
  await cli.cluster.restart(0);
  await cli.cluster.etcdctl('del', 'conclave/lock/orders%2F42/694d');
  await program.printed('mutex orders/42: free');
  await json.printed('"holders":[],"waiters":[]');
  program.child.kill('SIGTERM');
  json.child.kill('SIGTERM');
  expect(await program.ended).toMatchObject({
    status: 0,
    stdout: expect.stringMatching(/^mutex .+ held by .+\nmutex .+ free\n$/) as string,
  });
  expect(jsonLines((await json.ended).stdout)).toMatchObject([
    { kind: 'mutex', name: 'orders/42', holders: [{ key: 'conclave/lock/orders%2F42/694d' }], waiters: [] },
    { kind: 'mutex', name: 'orders/42', holders: [], waiters: [] },
  ]);
});

it('conclave ls --watch redraws the list in a terminal and exits on Ctrl-C', async () => {
  await using hold = await cli.other.mutex('first').acquire();
  await using terminal = new Terminal('ls --watch', cli.cluster.endpoints);
  await terminal.shows('first');
  await using next = await cli.other.mutex('second').acquire();
  await terminal.shows('second');
  terminal.type('\x03');
  expect(await terminal.ended).toBe(0);
  expect(terminal.shown).toContain('\x1b[2FKIND');
  expect([hold.isHeld(), next.isHeld()]).toEqual([true, true]);
});
