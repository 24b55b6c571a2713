import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { connect } from '../../src/index.js';
import { type DevServer, devServer } from '../../src/testing/index.js';
import { root, run } from '../project/program.js';
import { fromMaven, fromPyPi, hasMaven, hasPip, installTimeoutMs } from '../support/rig/packages.js';

const inClients = { cwd: join(root, 'test/dev-server/clients'), timeoutMs: 90_000 };
const timeout = installTimeoutMs + inClients.timeoutMs;
let server: DevServer;

beforeEach(async () => {
  server = await devServer();
  await using conclave = await connect(server.address);
  await conclave.store.put('greeting', 'hello');
});
afterEach(() => server.close());

it("Python's etcd3 client works on a dev server", { timeout }, async (context) => {
  if (!hasPip()) context.skip('needs Python, with pip');
  const env = { PYTHONPATH: await fromPyPi('etcd3==0.12.0', 'protobuf==3.20.3') };
  const printed = await run('python3', ['client.py', server.address], { ...inClients, env });
  expect(printed.trimEnd().split('\n')).toEqual([
    'get hello',
    'renewed 60',
    'watch PutEvent DeleteEvent',
    'txn True False',
    'lock True',
    'lock False',
    'leader conclave-dev',
  ]);
});

it("Java's jetcd client works on a dev server", { timeout }, async (context) => {
  if (!hasMaven()) context.skip('needs Java, with Maven');
  const jars = join(await fromMaven('io.etcd', 'jetcd-core', '0.8.7'), '*');
  const printed = await run('java', ['-cp', jars, 'JavaClient.java', server.address], inClients);
  expect(printed.trimEnd().split('\n')).toEqual([
    'get hello',
    'txn true',
    'watch from Java',
    'renewed 60',
    'second holds false',
    'second holds true',
    'leader b',
  ]);
});
