import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, it, vi } from 'vitest';
import { connect } from '../../../src/index.js';
import { programFolder } from '../../project/program.js';
import { pollOptions } from '../../support/rig/timeouts.js';

const cwd = programFolder();
afterAll(() => rmSync(cwd, { recursive: true }));

/** `job(client)` starts a job that outlasts the start of the drain. The interval keeps the process alive. */
const prelude = `
  import { once } from 'node:events';
  import { createServer } from 'node:http';
  import { setTimeout as sleep } from 'node:timers/promises';
  import { connect } from 'conclave';

  const open = () => connect('memory:');
  const conclave = await open();
  const interval = setInterval(() => {}, 1_000);
  const job = (client, name = 'job', ms = 50) => new Promise((started) => {
    void client.queue(name).enqueue(null);
    void client.queue(name).work(async ({ signal, stopping }) => {
      started();
      await once(stopping, 'abort');
      await sleep(ms, undefined, { signal });
      console.log(name, 'finished');
    });
  });
`;

let programs = 0;

async function start(code: string) {
  const file = join(cwd, `${programs++}.mjs`);
  writeFileSync(file, `${prelude}${code}; console.log('ready');`);
  const child = spawn(process.execPath, [file], { stdio: ['ignore', 'pipe', 'pipe'] });
  const output = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const)
    child[name].setEncoding('utf8').on('data', (text: string) => (output[name] += text));
  const ended = once(child, 'close').then(([code, signal]: unknown[]) => ({
    ...output,
    exit: code ?? signal,
  }));
  const printed = (text: string) => vi.waitFor(() => expect(output.stdout).toContain(text), pollOptions);
  await printed('ready\n');
  return { child, output, ended, printed, [Symbol.dispose]: () => void child.kill('SIGKILL') };
}

// shutdown.md: signals
describe('shutdownOnSignals', { timeout: 60_000 }, () => {
  it.each(['SIGTERM', 'SIGINT', 'SIGUSR2'] as const)(
    'drains, closes and exits with 0 on %s',
    async (signal) => {
      using program = await start(`
      conclave.shutdownOnSignals({
        onDrain: () => console.log('drain'),
        afterClose: async () => console.log('connected:', (await conclave.health()).connected),
      });
      await job(conclave)`);
      program.child.kill(signal);
      const stdout = 'ready\ndrain\njob finished\nconnected: false\n';
      expect(await program.ended).toEqual({ exit: 0, stdout, stderr: '' });
    },
  );

  it('exits only after every client has closed', async () => {
    using program = await start(`
      const second = await open();
      for (const client of [conclave, second]) client.shutdownOnSignals();
      await Promise.all([job(conclave, 'short', 1), job(second, 'long', 300)])`);
    program.child.kill('SIGTERM');
    expect(await program.ended).toMatchObject({ exit: 0, stdout: 'ready\nshort finished\nlong finished\n' });
  });

  it('lets another listener of the signal finish', async () => {
    using program = await start(`
      process.once('SIGTERM', async () => {
        await sleep(300);
        console.log('flushed');
        clearInterval(interval);
      });
      conclave.shutdownOnSignals({ drainTimeoutMs: 600_000 })`);
    program.child.kill('SIGTERM');
    expect(await program.ended).toMatchObject({ exit: 0, stdout: 'ready\nflushed\n' });
  });

  it('exits at the drain timeout if another listener leaves the process running', async () => {
    using program = await start(`
      process.on('SIGTERM', () => {});
      conclave.shutdownOnSignals({ drainTimeoutMs: 100 })`);
    program.child.kill('SIGTERM');
    expect(await program.ended).toMatchObject({ exit: 0 });
  });

  it('ignores a duplicate of the signal', async () => {
    using program = await start(`
      conclave.shutdownOnSignals({ onDrain: () => process.emit('SIGINT', 'SIGINT') });
      await job(conclave)`);
    program.child.kill('SIGINT');
    expect(await program.ended).toMatchObject({ exit: 0, stdout: 'ready\njob finished\n' });
  });

  it('exits immediately on a later signal', async () => {
    using program = await start(`
      const onDrain = () => sleep(1_100).then(() => console.log('draining'));
      conclave.shutdownOnSignals({ drainTimeoutMs: 600_000, onDrain });
      await job(conclave, 'job', 600_000)`);
    program.child.kill('SIGINT');
    await program.printed('draining');
    program.child.kill('SIGINT');
    expect(await program.ended).toMatchObject({ exit: 130 });
  });

  it.each(['onDrain', 'afterClose'])('finishes the job, and exits with 1, if %s fails', async (hook) => {
    using program = await start(`
      conclave.shutdownOnSignals({ ${hook}: () => Promise.reject(new Error('pool is gone')) });
      await job(conclave)`);
    program.child.kill('SIGTERM');
    const { exit, stdout, stderr } = await program.ended;
    expect([exit, stdout]).toEqual([1, 'ready\njob finished\n']);
    expect(stderr).toMatch(new RegExp(`${hook} failed.*\nError: pool is gone`));
  });

  it.each(['server.close()', 'server', 'sleep(1).then(() => [server])', "[once(server.close(), 'close')]"])(
    'completes a request that acquires a lock during the drain with onDrain: () => %s',
    async (result) => {
      using program = await start(`
        const server = createServer(async (request, response) => {
          response.shouldKeepAlive = ${!result.includes('once')};
          console.log('request');
          await once(conclave.stopping, 'abort');
          await sleep(50);
          response.end(await conclave.mutex('m').run(() => 'done'));
        }).listen(0, '127.0.0.1');
        server.keepAliveTimeout = 600_000;
        await once(server, 'listening');
        console.log(server.address().port);
        conclave.shutdownOnSignals({ drainTimeoutMs: 600_000, onDrain: () => ${result} })`);
      const response = fetch(`http://127.0.0.1:${parseInt(program.output.stdout)}`);
      await program.printed('request');
      program.child.kill('SIGTERM');
      expect(await (await response).text()).toBe('done');
      expect(await program.ended).toMatchObject({ exit: 0, stderr: '' });
    },
  );

  it('listens only to the given signals, and only until the client closes', async () => {
    const count = () => (['SIGHUP', 'SIGTERM'] as const).map((signal) => process.listenerCount(signal));
    const [hangUp = 0, terminate] = count();
    const clients = [await connect('memory:'), await connect('memory:')];
    for (const client of clients) client.shutdownOnSignals({ signals: ['SIGHUP'] });
    for (const client of clients) {
      expect(count()).toEqual([hangUp + 1, terminate]);
      await client.close();
    }
    expect(count()).toEqual([hangUp, terminate]);
  });

  it.each([
    [{ signals: ['SIGKILL'] }, /signals must be a list.*got \[ 'SIGKILL' \]/],
    [{ signals: 'SIGTERM' }, /signals must be a list/],
    [{ afterClose: 1 }, /afterClose must be a function/],
    [{ drainTimeoutMs: '10s' }, /shutdownOnSignals: drainTimeoutMs/],
  ])('rejects %o', async (options, message) => {
    await using client = await connect('memory:');
    expect(() => client.shutdownOnSignals(options as never)).toThrow(message);
  });
});
