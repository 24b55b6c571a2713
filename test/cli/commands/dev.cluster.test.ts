import { mkdtempDisposable, readFile, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { connect } from '../../../src/index.js';
import { mentioning } from '../../support/mentioning.js';
import { conclave, ConclaveProgram } from '../conclave-program.js';
import { jsonLines } from '../fixture.js';

interface Listening {
  readonly address: string;
}

it('serves as etcd for all local processes until it receives SIGTERM', { timeout: 60_000 }, async () => {
  await using dev = new ConclaveProgram(['dev', '--port', '0', '--json']);
  await dev.printed('}\n');
  const { address } = JSON.parse(dev.stdout) as Listening;

  await using here = await connect({ endpoints: address, sessionTtlMs: 60_000 });
  await using hold = await here.mutex('m').acquire();
  expect(hold.isHeld()).toBe(true);
  const there = await conclave(['lock', 'm', '--timeout', '0', '--', 'true'], {
    CONCLAVE_ENDPOINTS: address,
  });
  expect(there.status).toBe(75);

  const doctor = await conclave(['doctor', '--json', '--ttl', '10m'], { CONCLAVE_ENDPOINTS: address });
  expect(jsonLines(doctor.stdout)[0]).toMatchObject({ check: 'server', verdict: 'note' });
  expect(doctor.stdout).not.toMatch(/"verdict":"(warning|problem)"/);
  expect(doctor.status).toBe(0);

  await hold.release(); // without the server, this would wait until the session expires
  dev.child.kill('SIGTERM');
  expect(await dev.ended).toMatchObject({ status: 0, stderr: '' });
});

it('shuts down cleanly on a signal that arrives as soon as the address is printed', async () => {
  const signalOnWrite = `const { write } = process.stdout;
    process.stdout.write = (text) => write.call(process.stdout, text) && process.kill(process.pid, 'SIGTERM');`;
  const NODE_OPTIONS = `--import=data:text/javascript,${encodeURIComponent(signalOnWrite)}`;
  await using dev = new ConclaveProgram(['dev', '--port', '0', '--json'], { NODE_OPTIONS });
  expect(await dev.ended).toMatchObject({ status: 0, stderr: '' });
  expect(JSON.parse(dev.stdout)).toHaveProperty('address');
});

it('reports that the port is in use and suggests --port', async () => {
  await using first = new ConclaveProgram(['dev', '--port', '0', '--json']);
  await first.printed('}\n');
  const { port } = new URL((JSON.parse(first.stdout) as Listening).address);

  const { status, stderr } = await conclave(['dev', '--port', port]);

  expect(status).toBe(69);
  expect(stderr).toMatch(mentioning(port, '--port'));
});

it('persists data to a file, even if it is killed', { timeout: 60_000 }, async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'conclave-dev-'));
  const args = ['dev', '--port', '0', '--json', '--data', join(folder.path, 'dev.etcd')];
  await using first = new ConclaveProgram(args);
  await first.printed('}\n');
  const before = { CONCLAVE_ENDPOINTS: (JSON.parse(first.stdout) as Listening).address };
  expect((await conclave(['kv', 'put', 'a', '1'], before)).status).toBe(0);
  first.child.kill('SIGKILL');
  await first.ended;

  await using second = new ConclaveProgram(args);
  await second.printed('}\n');
  const after = { CONCLAVE_ENDPOINTS: (JSON.parse(second.stdout) as Listening).address };
  expect((await conclave(['kv', 'get', 'a'], after)).stdout).toBe('1\n');
});

it(
  'rejects a data file that it did not write and leaves the file unchanged',
  { timeout: 60_000 },
  async () => {
    await using folder = await mkdtempDisposable(join(tmpdir(), 'conclave-dev-'));
    const file = join(folder.path, 'notes.txt');
    await writeFile(file, 'buy milk');
    const { status, stderr } = await conclave(['dev', '--port', '0', '--data', file]);
    expect(status).toBe(65);
    expect(stderr).toContain(file);
    expect(await readFile(file, 'utf8')).toBe('buy milk');
  },
);
