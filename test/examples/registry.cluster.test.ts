import { afterAll, beforeAll, expect, it } from 'vitest';
import { ConclaveProgram, until } from '../cli/conclave-program.js';
import { Cluster } from '../support/rig/cluster.js';

let cluster: Cluster;

beforeAll(async () => {
  cluster = await Cluster.start();
});

afterAll(() => cluster.dispose());

const example = (script: string, ...args: readonly string[]): ConclaveProgram => {
  const env = { CONCLAVE_ENDPOINTS: cluster.endpoints.join(',') };
  return new ConclaveProgram(args, env, `examples/registry/${script}`);
};
const members = async (...options: readonly string[]): Promise<string> => {
  const env = { CONCLAVE_ENDPOINTS: cluster.endpoints.join(',') };
  await using program = new ConclaveProgram(['members', 'web', ...options], env);
  const { status, stdout } = await program.ended;
  expect(status).toBe(0);
  return stdout;
};

it('the registry lists instances, the client sends requests to them, and a killed instance is removed when its lease expires', async () => {
  await using client = example('client.js');
  await using one = example('instance.js', 'web-1');
  await using two = example('instance.js', 'web-2');
  await client.printed('+ web-1 at 127.0.0.1:');
  await client.printed('+ web-2 at 127.0.0.1:');
  await client.printed('hello from web-1');
  await client.printed('hello from web-2');
  expect(await members()).toMatch(/^ID +VALUE +HOLDER .*\nweb-\d +\{"host":"127.0.0.1".*\n/);
  expect(JSON.parse(await members('--json'))).toMatchObject({ unreadable: [] });

  one.child.kill('SIGKILL');
  await until(
    () => /^(?![+-]|hello).*web-1/m.test(client.stdout + client.stderr),
    'a request to web-1 fails',
  ); // The instance stays listed until its lease expires.
  await client.printed('- web-1');

  await using again = example('instance.js', 'web-1');
  await again.printed('web-1');
  two.child.kill('SIGTERM');
  expect(await two.ended).toMatchObject({ status: 0, stderr: '' });
  await client.printed('- web-2');
  client.child.kill('SIGTERM');
  expect(await client.ended).toMatchObject({ status: 0, stderr: '' });
});

it('conclave members --watch prints joins and leaves until it is interrupted', async () => {
  const env = { CONCLAVE_ENDPOINTS: cluster.endpoints.join(',') };
  await using watching = new ConclaveProgram(['members', 'web', '--watch'], env);
  await using instance = example('instance.js', 'web-9');
  await watching.printed('+ web-9  {"host"');
  await instance.printed('web-9');
  instance.child.kill('SIGTERM');
  await watching.printed('- web-9');
  watching.child.kill('SIGINT');
  expect((await watching.ended).status).toBe(0);
  expect(await members('--shards', '2')).toMatch(/^SHARD +MEMBER +OWNER +TOKEN\n0\n1\n$/);
});
