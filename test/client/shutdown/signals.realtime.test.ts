import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, it, vi } from 'vitest';
import { connect } from '../../../src/index.js';
import { programFolder } from '../../project/program.js';
import { mentioning } from '../../support/mentioning.js';
import { pollOptions } from '../../support/rig/timeouts.js';

const cwd = programFolder();
afterAll(() => rmSync(cwd, { recursive: true }));

/** `job(client)` starts a job that outlasts the start of the drain. The interval keeps the process alive. */
const prelude = `
  import { once } from 'node:events';
  import { createServer } from 'node:http';
  import { setTimeout as sleep } from 'node:timers/promises';
  import { connect } from 'conclave';

  const open = () => connect('memory:shared');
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

const start = (code: string) => startFile(`${prelude}${code}; console.log('ready');`);

/** Runs a program until it prints "ready", sends it SIGTERM, and returns how it ended. */
async function runAndTerminate(source: string, extension?: string) {
  using program = await startFile(source, extension);
  program.child.kill('SIGTERM');
  return await program.ended;
}

async function startFile(source: string, extension = 'mjs', flags: readonly string[] = []) {
  const file = join(cwd, `${programs++}.${extension}`);
  writeFileSync(file, source);
  const child = spawn(process.execPath, [...flags, file], { cwd, stdio: ['ignore', 'pipe', 'pipe'] });
  const output = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const)
    child[name].setEncoding('utf8').on('data', (text: string) => (output[name] += text));
  const ended = once(child, 'close').then(([code, signal]: unknown[]) => ({
    ...output,
    exit: code ?? signal,
  }));
  const printed = (text: string) =>
    vi.waitFor(() => expect(output.stdout, output.stderr).toContain(text), pollOptions);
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

  it('lets the code under a hold from acquire finish', async () => {
    const code = `
      conclave.shutdownOnSignals();
      await using hold = await conclave.mutex('accounts').acquire();
      console.log('ready');
      await once(hold.stopping, 'abort');
      await sleep(200, undefined, hold);
      console.log('credited');`;
    expect(await runAndTerminate(prelude + code)).toEqual({
      exit: 0,
      stdout: 'ready\ncredited\n',
      stderr: '',
    });
  });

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

  it('leaves SIGUSR2 to --heapsnapshot-signal', async () => {
    // Calls only the first listener, which is Conclave's, because writing a snapshot takes seconds.
    const code = `
      conclave.shutdownOnSignals();
      process.listeners('SIGUSR2')[0]('SIGUSR2');
      console.log(conclave.stopping.aborted, 'ready');`;
    using program = await startFile(prelude + code, 'mjs', ['--heapsnapshot-signal=SIGUSR2']);
    program.child.kill('SIGTERM');
    expect(await program.ended).toEqual({ exit: 0, stdout: 'false ready\n', stderr: '' });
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

/** Waits for a lock that is never released. */
const migrate = `
  await (await connect('memory:shared')).mutex('migrations').acquire();
  console.log('ready');
  await conclave.mutex('migrations').run(() => console.log('migrated'));
`;

describe('a signal during startup', { timeout: 60_000 }, () => {
  const register = `conclave.shutdownOnSignals({ afterClose: () => sleep(50).then(() => console.log('closed')) });`;
  const clean = { exit: 'SIGTERM', stdout: 'ready\nclosed\n', stderr: '' };

  it('finishes afterClose if a top-level await is waiting', async () => {
    expect(await runAndTerminate(prelude + register + migrate)).toEqual(clean);
  });

  it('finishes afterClose if the main function of a CommonJS module is waiting', async () => {
    const source = `
      const { setTimeout: sleep } = require('node:timers/promises');
      const { connect } = require('conclave');
      setInterval(() => {}, 1_000);
      connect('memory:shared').then(async (conclave) => { ${register + migrate} });`;
    expect(await runAndTerminate(source, 'cjs')).toEqual(clean);
  });

  it('finishes afterClose whichever call is waiting', async () => {
    const calls = `
      const other = await open();
      for (const lockOf of [
        (client) => client.mutex('a'),
        (client) => client.rwLock('b').write,
        (client) => client.semaphore('c', { limit: 1 }),
      ]) {
        await lockOf(other).acquire();
        for (const client of [conclave, await conclave.withSession()]) void lockOf(client).acquire();
      }
      await other.election('e').campaign('');
      await other.gate('g').close();
      await other.queue('q').enqueue(1, { id: 'later', delayMs: 600_000 });
      const limiter = conclave.rateLimiter('r', { max: 1, perMs: 600_000 });
      await limiter.take();
      void limiter.take();
      void conclave.multiLock(['a', 'z']).acquire();
      void conclave.election('e').campaign('');
      void conclave.gate('g').wait();
      void conclave.latch('l', { count: 2 }).wait();
      void conclave.doubleBarrier('d', { parties: 2 }).run(() => {});
      void conclave.cyclicBarrier('y', { parties: 2 }).wait();
      void conclave.queue('q').receive();
      void conclave.queue('q').waitFor('later');
      void conclave.queue({ path: 'go' }).dequeue();
      for (const events of [conclave.store.watch('k'), conclave.queue('q').events(), conclave.election('e').observe()])
        void (async () => { for await (const _ of events); })();
      void sleep(600_000, undefined, await conclave.election('held').campaign(''));
      void sleep(600_000, undefined, { signal: conclave.stopping });
      void sleep(600_000, undefined, await conclave.withSession());
      await sleep(50);`;
    expect(await runAndTerminate(prelude + register + calls + migrate)).toEqual(clean);
  });

  it('finishes afterClose, but reports a failure, if the close leaves work half done', async () => {
    const code = `
      const hold = await conclave.election('e').campaign('');
      console.log('ready');
      while (true) await sleep(1).then(() => hold.assertHeld());`;
    const { exit, stdout, stderr } = await runAndTerminate(prelude + register + code);
    expect([exit, stdout]).toEqual([1, clean.stdout]);
    expect(stderr).toContain('HoldLostError');
  });

  it('still crashes on another error, even after a ClosedError', async () => {
    for (const bug of ["throw new Error('a bug')", "sleep(1).then(() => { throw new Error('a bug'); })"]) {
      const { exit, stderr } = await runAndTerminate(
        `${prelude + register} try { ${migrate} } finally { ${bug} }`,
      );
      expect(exit).toBe(1);
      expect(stderr).toContain('Error: a bug');
    }
  });
});

// shutdown.md: exit-status
describe.concurrent('the exit status after SIGTERM', { timeout: 60_000 }, () => {
  const setup = `${prelude}
    const other = await open();
    await other.mutex('held').acquire();
    await new Promise((started) => other.once('started', () => new Promise(started)));
    await other.queue('q').enqueue(1, { id: 'later', delayMs: 600_000 });
    const ready = () => void setTimeout(() => console.log('ready'), 20);
    const untilAborted = ({ signal }) => (ready(), once(signal, 'abort').then(() => {}));
    const hang = () => (ready(), new Promise(() => {}));
    process.on('exit', () => console.log('exit listener'));
    conclave.shutdownOnSignals({ drainTimeoutMs: 50, afterClose: () => sleep(20).then(() => console.log('closed')) });`;
  const stdout = 'ready\nclosed\nexit listener\n';

  it.for([
    "await conclave.mutex('m').run(untilAborted)",
    "await conclave.inNamespace('tenant').semaphore('s', { limit: 1 }).run(untilAborted)",
    "await conclave.once('o', untilAborted)",
    "await conclave.doubleBarrier('b', { parties: 1 }).run(untilAborted).catch(() => {})",
    "await using hold = await conclave.mutex('m').acquire(); await untilAborted(hold)",
    "await conclave.mutex('m').run(({ stopping }) => (ready(), sleep(600_000, 0, { signal: stopping })))",
    "await using hold = await conclave.mutex('m').acquire(); ready(); await sleep(600_000, 0, { signal: hold.stopping })",
    "ready(); await conclave.mutex('held').acquire({ signal: conclave.stopping })",
    "ready(); await conclave.once('started', () => {})",
    "ready(); await conclave.queue('q').waitFor('later')",
    "process.on('SIGTERM', () => clearInterval(interval)); await conclave.mutex('m').run(untilAborted)",
  ])('is the signal for %s', async (code, { expect }) => {
    expect(await runAndTerminate(setup + code)).toMatchObject({ exit: 'SIGTERM', stdout });
  });

  it.for([
    "await conclave.queue('jobs').enqueue(1); await conclave.queue('jobs').work(untilAborted)",
    "await conclave.queue('jobs').enqueue(1); await using claim = await conclave.queue('jobs').receive(); await untilAborted(claim)",
    "await other.election('e').campaign(''); ready(); await conclave.election('e').campaign('')",
    "await conclave.election('e').lead(({ signal }) => (ready(), conclave.mutex('held').acquire({ signal })))",
    "await conclave.queue('jobs').enqueue(1); await conclave.queue('jobs').work(() => conclave.mutex('m').run(untilAborted))",
    "await conclave.election('e').lead(async () => { await using hold = await conclave.mutex('m').acquire(); await untilAborted(hold) })",
    "await using hold = await conclave.mutex('m').acquire(); ready(); await sleep(600_000, 0, { signal: hold.stopping }).catch(() => {})",
    "conclave.mutex('held').acquire().catch(() => {}); ready(); for await (const _ of conclave.store.watch('k'));",
  ])('is 0 for %s', async (code, { expect }) => {
    expect(await runAndTerminate(setup + code)).toMatchObject({ exit: 0, stdout });
  });

  it('is the signal if another listener exits with 0 during a run', async ({ expect }) => {
    const code = `process.on('SIGTERM', () => process.exit(0)); await conclave.mutex('m').run(hang)`;
    expect(await runAndTerminate(setup + code)).toMatchObject({ exit: 'SIGTERM' });
  });

  it.for([
    [143, "Object.defineProperty(process, 'pid', { value: 1 })"],
    [3, 'process.exitCode = 3'],
  ] as const)('is %i for an aborted run after %s', async ([exit, code], { expect }) => {
    const source = `${setup + code}; await conclave.mutex('m').run(untilAborted)`;
    expect(await runAndTerminate(source)).toMatchObject({ exit, stdout });
  });
});

/** Prints what is exported. Neither batch would be exported within the test's timeout. */
const telemetry = `
  import { trace } from '@opentelemetry/api';
  import { MeterProvider, PeriodicExportingMetricReader } from '@opentelemetry/sdk-metrics';
  import { BatchSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace';
  import { instrument } from 'conclave/otel';

  const exporter = (describe) => ({
    export: (data, done) => setTimeout(() => (console.log(describe(data)), done({ code: 0 })), 50),
    forceFlush: async () => {},
  });
  const spans = new BatchSpanProcessor({ exporter: exporter((all) => all.map(({ name }) => name)), scheduledDelayMillis: 600_000 });
  const reader = new PeriodicExportingMetricReader({ exporter: exporter(() => 'metrics'), exportIntervalMillis: 600_000 });
  instrument({ meterProvider: new MeterProvider({ readers: [reader] }) });
  trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [spans] }));
`;
const exitOnSignal = `process.on('SIGTERM', () => sleep(1).then(() => process.exit(0)));`;
const exitWarning = /ConclaveWarning: .*code 0.*process\.exit/;

describe('the exit after a signal', { timeout: 60_000 }, () => {
  it('waits for the export of the last spans and metrics', async () => {
    const code = `conclave.shutdownOnSignals(); await job(conclave); console.log('ready');`;
    const { exit, stdout, stderr } = await runAndTerminate(prelude + telemetry + code);
    expect([exit, stderr]).toEqual([0, '']);
    expect(stdout).toMatch(mentioning('process job', 'metrics'));
  });

  it.each(['conclave.shutdownOnSignals()', "process.on('SIGTERM', () => conclave.shutdown())"])(
    'causes a warning if it interrupts the drain of %s',
    async (register) => {
      const code = `${register}; await job(conclave, 'job', 600_000); console.log('ready');`;
      expect((await runAndTerminate(prelude + exitOnSignal + code)).stderr).toMatch(exitWarning);
    },
  );
});

describe('a signal in a NestJS application', { timeout: 60_000 }, () => {
  const application = (onModuleInit: string): string => `${prelude}
    import { NestFactory } from '@nestjs/core';
    import { Conclave } from 'conclave';
    import { ConclaveModule } from 'conclave/nestjs';

    const useFactory = (conclave) => ({ onModuleInit: async () => { ${onModuleInit} } });
    const app = await NestFactory.createApplicationContext({
      module: class {},
      imports: [ConclaveModule.forRoot('memory:shared')],
      providers: [{ provide: 'startup', inject: [Conclave], useFactory }],
    }, { logger: false });`;
  const withHooks = `app.enableShutdownHooks(); console.log('ready');`;

  it.each([
    ['while a hook is waiting at startup', application(`await job(conclave); ${migrate}`)],
    [
      'with enableShutdownHooks',
      application(`void conclave.queue('empty').receive(); await job(conclave)`) + withHooks,
    ],
  ])('finishes the shutdown and exports its spans %s', async (_, source) => {
    const { exit, stdout, stderr } = await runAndTerminate(telemetry + source);
    expect([exit, stderr]).toEqual(['SIGTERM', '']);
    expect(stdout).toContain('process job');
  });

  it('exits as PID 1 on a second signal, after the first has started the drain', async () => {
    const code = `await job(conclave, 'job', 600_000);
      conclave.stopping.addEventListener('abort', () => process.kill(pid, 'SIGINT'));
      console.log('ready');`;
    const asPid1 = `const { pid } = process; Object.defineProperty(process, 'pid', { value: 1 });`;
    expect(await runAndTerminate(asPid1 + application(code))).toMatchObject({ exit: 130 });
  });

  it.each([
    ['with', withHooks],
    ['without', "console.log('ready')"],
  ])('warns if another listener exits, %s enableShutdownHooks', async (_, code) => {
    const source = application(`await job(conclave, 'job', 600_000)`) + exitOnSignal + code;
    expect((await runAndTerminate(source)).stderr).toMatch(exitWarning);
  });
});
