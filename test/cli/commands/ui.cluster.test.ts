import { afterAll, beforeAll, expect, it } from 'vitest';
import { mentioning } from '../../support/mentioning.js';
import { Cluster } from '../../support/rig/cluster.js';
import { ConclaveProgram, until } from '../conclave-program.js';

const password = 'correct horse';
let cluster: Cluster;

beforeAll(async () => {
  cluster = await Cluster.start({ rootPassword: password });
});
afterAll(() => cluster.dispose());

function start(withPassword: string, ...options: readonly string[]): ConclaveProgram {
  const args = ['ui', '--port', '0', '--endpoints', cluster.endpoints.join(), '--username', 'root'];
  return new ConclaveProgram([...args, ...options], { CONCLAVE_PASSWORD: withPassword });
}

it('exits with 77 if etcd rejects the password', async () => {
  await using ui = start('wrong');
  expect(await ui.ended).toMatchObject({ status: 77 });
  expect(ui.stderr).toContain('password');
});

it('requires a generated token on loopback, except for the metrics', async () => {
  await using ui = start(password);
  await ui.printed('Open ');
  const [, url, token] = /(http:\S+)#token=(\w+)/.exec(ui.stdout)!;
  const live = `${url}live?request={"view":"locks"}`;

  expect((await fetch(live)).status).toBe(401);
  expect((await fetch(`${url}metrics`)).status).toBe(200);
  const response = await fetch(live, { headers: { authorization: `Bearer ${token}` } });
  await response.body?.cancel();
  expect(response.status).toBe(200);
});

it('starts while etcd is down, reports the outage, and recovers when etcd starts', async () => {
  await cluster.etcdctl('put', 'conclave/gate/deploy', '');
  await cluster.kill(0);
  await using ui = start(password);
  await using stoppedEarly = start(password);
  await using rejected = start('wrong');
  await using invalid = start(password, '--only', 'a,');
  for (const each of [ui, stoppedEarly, rejected]) await each.printed('dashboard is running');
  await ui.printed('Open ');
  const [url = ''] = /http:[^#]+/.exec(ui.stdout) ?? [];
  const metrics = async (): Promise<string> => (await fetch(`${url}metrics`)).text();

  expect(ui.stderr).toMatch(mentioning(...cluster.endpoints));
  expect((await fetch(url)).status).toBe(200);
  expect(await metrics()).toMatch(/^conclave_up 0$/m);
  expect(await invalid.ended).toMatchObject({ status: 64 });
  stoppedEarly.child.kill('SIGTERM');
  expect(await stoppedEarly.ended).toMatchObject({ status: 0 });

  await cluster.restart(0);

  await ui.printed('connected to etcd');
  const closedGate = 'conclave_closed_gates{namespace="conclave"} 1';
  await until(async () => (await metrics()).includes(closedGate), 'the metrics show the gate');
  expect(await rejected.ended).toMatchObject({ status: 77 });
  ui.child.kill('SIGTERM');
  expect(await ui.ended).toMatchObject({ status: 0 });
});
