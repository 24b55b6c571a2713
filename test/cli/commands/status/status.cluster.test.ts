import { expect, it } from 'vitest';
import { mentioning } from '../../../support/mentioning.js';
import { conclave, until } from '../../conclave-program.js';
import { commandLine, jsonLines } from '../../fixture.js';
import { Terminal } from '../../terminal.js';

const cli = commandLine();

it('reports no problems for an empty etcd', async () => {
  const { status, stdout, stderr } = await cli.run('status');
  expect([status, stderr]).toEqual([0, '']);
  expect(stdout).toMatch(mentioning(...cli.cluster.endpoints, 'conclave'));
  expect(stdout).not.toMatch(/^(CRITICAL|warning)/m);
});

it('shows all or selected namespaces, and exits with 1 if they have a critical problem', async () => {
  await using billing = cli.other.inNamespace('billing');
  await cli.other.mutex('orders/42').acquire();
  await billing.queue('mails').enqueue('hello');
  await billing.queue('mails').pause();

  const all = await cli.run('status');
  expect(all.status).toBe(1);
  expect(all.stdout).toMatch(/CRITICAL {2}\[billing\] .*mails[^]*orders\/42 +conclave +other/);

  const one = await cli.run('status', '--only', 'conclave', '--json');
  expect(one.status).toBe(0);
  expect(jsonLines(one.stdout)).toMatchObject([{ first: { locks: { count: 1 }, queues: { count: 0 } } }]);
  expect(await cli.run('status', '--only', 'a,')).toMatchObject({ status: 64, stdout: '' });
});

it('--watch updates the ages in a terminal until Ctrl-C', async () => {
  await cli.other.mutex('a\x1b[2Jb').acquire();
  await using terminal = new Terminal('status --watch --only conclave', cli.cluster.endpoints);
  await until(() => new Set(terminal.shown.match(/2Jb +other +(≤ )?\d+ s/g)).size >= 2, 'two ages');
  terminal.type('\x03');
  expect(await terminal.ended).toBe(0);
  expect(terminal.shown).toContain('a\\u{1b}[2Jb');
});

it('exits with 69 while etcd is unavailable, whereas --watch shows the last known state and recovers', async () => {
  await cli.other.gate('deploy').close();
  await using watching = cli.start('status', '--watch');
  await watching.printed('deploy');

  const shownBefore = watching.stdout.length;
  await cli.cluster.kill(0);
  const once = conclave(['status', '--endpoints', cli.cluster.endpoints.join()]);
  // The outage is the only problem without a namespace.
  await until(
    () => /^CRITICAL {2}[^[][^]*deploy/m.test(watching.stdout.slice(shownBefore)),
    'shows what was',
  );
  expect(await once).toMatchObject({ status: 69, stdout: '' });

  await cli.cluster.restart(0);
  await cli.cluster.healthy();
  await cli.cluster.etcdctl('put', 'conclave/gate/later', '');
  await watching.printed('later');
  watching.child.kill('SIGTERM');
  expect(await watching.ended).toMatchObject({ status: 0 });
  expect(watching.stderr).toMatch(/^conclave: .*Retrying\n$/);
});
