import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, describe, expect, expectTypeOf, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { Reporter } from '../../../../src/base/reporter.js';
import { systemRuntime } from '../../../../src/base/runtime.js';
import {
  connect,
  type ConnectOptions,
  type Delivery,
  FailJob,
  type ProcessHandler,
  type ProcessWorkOptions,
  type QueueOptions,
  type StandardSchema,
} from '../../../../src/index.js';
import { Pool } from '../../../../src/queue/worker/processes/pool.js';
import { VirtualClock } from '../../../../src/testing/index.js';
import { RecordingLogger } from '../../../client/logging/recording-logger.js';
import { programFolder } from '../../../project/program.js';
import { errorMatching } from '../../../support/error-matching.js';
import { nestedJson } from '../../../support/nested-json.js';
import { collectEventsUntil } from '../../pair.js';
import { profiles } from '../../stored.js';
import { isRunning, pollOptions, progressOf, untilGone } from './processes.js';

const folder = programFolder();
let modules = 0;
let stores = 0;
afterAll(() => rmSync(folder, { recursive: true }));

function moduleOf(code: string, extension = 'mjs'): URL {
  const path = join(folder, `handler #${modules++}.${extension}`);
  writeFileSync(path, code);
  return pathToFileURL(path);
}

/** A handler module that evaluates the value of each job as its body. */
const interpreter = `export default (delivery) => eval('(async () => {' + delivery.value + '})()');`;
const spin = 'delivery.progress(process.pid); while (true);';
/** Keeps Node's report of an uncaught exception out of the output of the tests. */
const closeStderr = 'process.getBuiltinModule("fs").closeSync(2);';
const pid = 'return process.pid';

async function start(
  options: ProcessWorkOptions = {},
  module = moduleOf(interpreter),
  {
    sessionTtlMs = 60_000,
    logger,
    ...queueOptions
  }: QueueOptions & Pick<ConnectOptions, 'sessionTtlMs' | 'logger'> = {},
) {
  const address = `memory:processes-${stores++}`;
  const conclave = await connect({ endpoints: address, sessionTtlMs, logger });
  const queue = conclave.queue('q', { attempts: 1, backoff: { minMs: 1 }, ...queueOptions });
  const stop = new AbortController();
  const errors: unknown[] = [];
  const working = queue.work(module, {
    signal: stop.signal,
    onError: (error) => errors.push(error),
    ...options,
  });
  const ended = working.catch(() => {});
  onTestFinished(async () => {
    await conclave.close({ drainTimeoutMs: 0 });
    await ended;
  });
  let jobs = 0;
  const run = async (code: string, attempts = 1): Promise<unknown> => {
    const { id } = await queue.enqueue(code, { id: `job ${jobs++}`, attempts });
    const end = await queue.waitFor(id);
    return end.state === 'completed' ? end.result : end;
  };
  /** Enqueues the job `long` and resolves with its first progress report. */
  const startJob = async (code: string): Promise<number> => {
    await queue.enqueue(code, { id: 'long' });
    return progressOf<number>(queue);
  };
  return { conclave, address, queue, stop, errors, working, module, run, startJob };
}

describe('a worker starts processes only for its jobs', () => {
  function countSpawns(cores: number): () => number {
    const onSpawn = vi.fn();
    const spy = vi.spyOn(os, 'availableParallelism').mockReturnValue(cores);
    syncBuiltinESMExports();
    subscribe('child_process', onSpawn);
    onTestFinished(() => {
      unsubscribe('child_process', onSpawn);
      spy.mockRestore();
      syncBuiltinESMExports();
    });
    return () => onSpawn.mock.calls.length;
  }

  it('and a spare one per core', async () => {
    const spawns = countSpawns(9);
    const { run } = await start({ concurrency: 20 });

    for (let i = 0; i < 3; i++) await run(pid);

    expect(spawns()).toBe(1 + 9);
  });

  it('and at least eight spare ones, which exclude the replacements of used processes', async () => {
    const spawns = countSpawns(1);
    const onlyTwoLoad = moduleOf(`import { mkdirSync } from 'node:fs';
      const wins = (name) => { try { mkdirSync(new URL(name, import.meta.url)); return true; } catch {} };
      if (!wins('first') && !wins('second')) await new Promise(() => setInterval(() => {}, 1_000));
      ${interpreter}`);
    const { run } = await start({ concurrency: 20, maxJobsPerProcess: 1 }, onlyTwoLoad);

    for (let i = 0; i < 2; i++) await run(pid);

    await expect.poll(spawns, { timeout: 10_000 }).toBe(2 + 2 + 8); // used, their replacements, and spare
  });
});

describe('a handler in a child process', () => {
  it.each([
    'throw { body: "hunter2", retry() {} }',
    'await delivery.fail({ body: "hunter2", retry() {} })',
    'await new Promise(() => setTimeout(() => { throw { body: "hunter2" } }))',
    'await new Promise(() => setTimeout(() => { throw { body: "hunter2", retry() {} } }))',
  ])('has its object stored, but not logged: %s', async (code) => {
    const logger = new RecordingLogger();
    const { run } = await start({}, undefined, { logger });

    expect(await run(closeStderr + code)).toMatchObject({
      error: expect.stringContaining('hunter2') as unknown,
    });
    await vi.waitUntil(() => logger.of('job-dead').length === 1, pollOptions);
    expect(JSON.stringify(logger.lines)).not.toContain('hunter2');
  });

  it("starts if the parent's ts-node belongs to a tool and cannot be resolved from the handler", async () => {
    const instance = Symbol.for('ts-node.register.instance');
    Reflect.set(process, instance, { options: {} });
    onTestFinished(() => void Reflect.deleteProperty(process, instance));
    const { run, working } = await start();
    expect(await Promise.race([working, run('return 1')])).toBe(1);
  });

  it('gets a delivery whose value is in its JSON, but not in console.log', async () => {
    const { run } = await start();
    const code = `return [JSON.parse(JSON.stringify(delivery)), (await import('node:util')).inspect(delivery)]`;

    expect(await run(code)).toMatchObject([
      { id: 'job 0', value: code, fencingToken: expect.any(String) as string },
      expect.not.stringContaining('value'),
    ]);
  });

  it("counts in the worker's profile, where a crash is a failed attempt", async () => {
    const { conclave, run, startJob } = await start({ concurrency: 2 });
    await run('return 1');
    await run('process.exit(1)');

    await startJob('await delivery.progress(1); await new Promise(() => setInterval(() => {}, 1000))');

    expect(await profiles(conclave, 'active/long/')).toMatchObject([
      { concurrency: 2, usualMs: expect.any(Number) as number, failures: 1, failureStreak: 1 },
    ]);
  });

  it('needs no further processes for prefetched jobs', async () => {
    const { run } = await start({ prefetch: 8 });

    const pids = await Promise.all(Array.from({ length: 30 }, () => run(pid)));

    expect(pids).toEqual(pids.map(() => pids[0]));
    expect(pids[0]).toBeTypeOf('number');
  });

  it('can destructure its delivery, and serialize it and the result of a commit', async () => {
    const { run } = await start();
    const token = expect.stringMatching(/^\d+$/) as unknown;

    expect(
      await run(`const { step, commit } = delivery; return [delivery, await step('a', () => commit([]))]`),
    ).toMatchObject([{ fencingToken: token }, { header: { revision: token } }]);
  });

  it('receives its job and can commit under its claim', async () => {
    const { run, conclave } = await start();
    const facts =
      'const d = delivery; return [d.id, d.attempt, typeof d.fencingToken, d.enqueuedAt instanceof Date, d.guard().length > 0]';
    expect(await run(facts)).toEqual(['job 0', 1, 'bigint', true, true]);
    expect(await run(`process.send('ready'); return [typeof require, typeof module]`)).toEqual([
      'undefined',
      'undefined',
    ]);
    expect(
      await run(`return (await delivery.commit([(await import('conclave')).put('k', 'v')])).succeeded`),
    ).toBe(true);
    expect((await conclave.store.get('k')).kvs).toHaveLength(1);
    expectTypeOf<ProcessHandler<string>>().toExtend<(delivery: Delivery<string>) => unknown>();
  });

  it('settles its jobs exactly as the same handler does in-process', async () => {
    const module = moduleOf(interpreter);
    const inProcess = (delivery: Delivery): unknown => eval(`(async () => {${String(delivery.value)}})()`);
    const [there, here] = [await start({}, module), await start({}, inProcess as never)];
    for (const code of [
      'return { at: new Date(0), url: new URL("file:///a"), f() {} }',
      'return 1n',
      'await delivery.ack(1n)',
      'await delivery.ack("x".repeat(1e6))',
      'await delivery.ack(1n).catch(() => { throw new TypeError("other"); })',
      'return () => {}',
      'return "x".repeat(1e6)',
      'throw new RangeError("too " + delivery.attempt)',
      'throw { status: 503 }',
      'throw undefined',
      'void delivery.ack(1); return 2',
      'await delivery.ack(1); await delivery.fail("late")',
      'await delivery.fail(new Error("no " + delivery.attempt))',
      'await delivery.retry({ delayMs: 0, error: "busy " + delivery.attempt })',
      'await delivery.retry({ delay: 0 })',
      'await delivery.retry(new Error("busy"))',
      'await delivery.postpone({ delayMs: -Infinity })',
      'if (globalThis.postponed = !globalThis.postponed) await delivery.postpone({ delayMs: 1 }); return delivery.attempt',
      'if (globalThis.released = !globalThis.released) await delivery.release(); return delivery.attempt',
      'await delivery.progress(1n)',
      'const first = await delivery.step("s", () => delivery.attempt); if (delivery.attempt === 1) throw 1; return first',
      'return Promise.all([delivery.step("s", () => delivery.step("inner", () => 1)), delivery.step("s", () => 2).catch((error) => error.name)])',
      'const own = new Error(); return delivery.step("s", () => { throw own; }).catch((error) => error === own)',
      'await delivery.step("s", () => 1n)',
      'await delivery.step("s")',
      'return 0',
    ])
      expect(await there.run(code, 2), code).toEqual(await here.run(code, 2));
    expect(there.errors.map(String).sort()).toEqual(here.errors.map(String).sort());
  });

  it('knows its group, and can pause it', async () => {
    const { queue } = await start();
    await queue.enqueue(
      'if (delivery.group === "a") await delivery.postpone({ delayMs: 600_000, pause: "group" })',
      { group: 'a' },
    );
    await expect.poll(() => queue.groupLimits(), pollOptions).toMatchObject([{ group: 'a', paused: {} }]);
  });

  it('causes one warning in the parent for each call whose value JSON does not preserve', async () => {
    const warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
    onTestFinished(() => warn.mockRestore());
    const { run, queue } = await start({ maxJobsPerProcess: 1 });
    const code = 'await delivery.step("s", () => [NaN]); return { sizes: new Map() }';
    for (const each of [code, code, 'await delivery.ack(new Set())']) await run(each);
    expect(warn.mock.calls.map(([text]) => String(text).split(',')[0])).toEqual([
      'queue "q": step: value[0] is NaN',
      'queue "q": work: value.sizes is a Map',
      'queue "q": ack: value is a Set',
    ]);
    await run('return 1n');
    const { jobs: outcomes } = await queue.jobs({ state: 'completed' });
    expect(outcomes.map((job) => job.isResultIncomplete)).toEqual([true, true, true, true]);
  });

  it('gets the unstorable result of a step once, and then UnstorableResultError', async () => {
    using _ = vi.spyOn(process, 'emitWarning').mockReturnValue();
    const { run } = await start();
    const code = `const values = [new Set([1]), NaN, 1n, () => {}, new Date(0)];
      const steps = values.map((value, i) => delivery.step('s' + i, () => value));
      const seen = await Promise.all(steps.map((step, i) => step.then((got) => Object.is(got, values[i]) || got, (error) => error.name)));
      const first = await delivery.step('first', () => seen);
      if (delivery.attempt === 1) await delivery.retry();
      return [first, seen];`;
    const date = '1970-01-01T00:00:00.000Z';
    expect(await run(code, 2)).toEqual([
      [true, true, true, true, date],
      [...Array.from({ length: 4 }, () => 'UnstorableResultError'), date],
    ]);
  });

  it('dead-letters its job with FailJob, preserving the stack and the cause', async () => {
    const module = moduleOf(`import { FailJob } from 'conclave';
      export default function resize() { throw new FailJob(Object.assign(new TypeError('no image'), { code: 7 })); }`);
    const { run, errors } = await start({}, module);
    expect(await run('', 5)).toMatchObject({ state: 'dead', error: 'FailJob: TypeError: no image' });
    await expect.poll(() => errors, pollOptions).toEqual([expect.any(FailJob)]);
    expect((errors[0] as Error).stack).toContain(`resize (${module.href}:2:`);
    expect(errors[0]).toMatchObject({ cause: { name: 'TypeError', code: 7 } });
  });

  it('can report progress faster than etcd accepts it, and the latest value wins', async () => {
    const { queue, startJob, conclave } = await start();
    await startJob('for (let n = 1; n <= 5_000; n++) delivery.progress(n); await new Promise(() => {})');
    await expect.poll(() => progressOf(queue), pollOptions).toBe(5_000);
    expect((await conclave.store.get('any')).header.revision).toBeLessThan(1_000);
  });

  it('has its last progress report stored before its job completes', async () => {
    const { queue, run } = await start();
    for (const end of ['return', 'await delivery.ack()']) {
      const events = await collectEventsUntil(queue, 'completed');
      await run(`for (let n = 1; n <= 500; n++) delivery.progress(n); ${end}`);
      expect((await events()).at(-2)).toMatchObject({ kind: 'progress', value: 500 });
    }
  });

  it('runs until the queue is empty', async () => {
    await using conclave = await connect('memory:processes-until-empty');
    const queue = conclave.queue('q');
    await queue.enqueue(pid, { id: 'a' });
    await queue.work(moduleOf(interpreter), { untilEmpty: true });
    const { result } = (await queue.get('a')) as { result: number };
    expect(result).toBeTypeOf('number');
    expect(isRunning(result)).toBe(false);
  });

  it('knows its last attempt', async () => {
    const { run } = await start();
    expect(await run('return delivery.isLastAttempt', 2)).toBe(false);
    expect(await run('return delivery.isLastAttempt', 1)).toBe(true);
    await run('await delivery.ack(); globalThis.afterAck = delivery.isLastAttempt', 1);
    expect(await run('return globalThis.afterAck')).toBe(false);
  });

  it('cannot settle the next job through an earlier delivery, or enqueue next jobs', async () => {
    const { run } = await start();
    await run('globalThis.earlier = delivery');
    expect(await run('return earlier.fail("late").catch((error) => error.code)')).toBe('HOLD_LOST');
    expect(await run('return delivery.ack(1, { next: [] }).catch(String)')).toMatch(
      /^TypeError: .*enqueueFlow/,
    );
  });

  it('does not inherit the async context of the previous job', async () => {
    const { run } = await start(
      {},
      moduleOf(`import { AsyncLocalStorage } from 'node:async_hooks';
      const storage = new AsyncLocalStorage();
      export default ({ id }) => { const before = storage.getStore(); storage.enterWith(id); return before ?? 'none'; }`),
    );
    expect([await run(''), await run('')]).toEqual(['none', 'none']);
  });

  it('receives the output of the schema if it can be cloned', async () => {
    const schema = z.string().transform((text) => (text === 'date' ? new Date(5) : () => {}));
    const { run } = await start({}, moduleOf('export default ({ value }) => value.getTime()'), { schema });
    expect(JSON.stringify(await run('function'))).toMatch(/TypeError: .*could not be cloned/);
    expect(await run('date')).toBe(5);
  });

  it('runs a job whose schema adds a native object to the value', async () => {
    const schema = z.string().transform((text) => ({ text, blob: new Blob([text]) }));
    const { run } = await start({}, moduleOf('export default ({ value }) => value.text'), { schema });
    expect(await run('a')).toBe('a');
  });

  describe('with data that V8 can write but not read', () => {
    const json = nestedJson(2_500);
    const deep = `JSON.parse('${json}')`;
    const error = `Object.assign(new Error('invalid'), { document: ${deep} })`;

    it.each([
      ['a thrown error', `throw ${error}`, 'Error: invalid'],
      ['fail', `await delivery.fail(${error})`, 'Error: invalid'],
      ['a crash', `${closeStderr} await new Promise(() => setTimeout(() => { throw ${error} }))`, 'invalid'],
      ['options', `await delivery.postpone(${deep})`, 'nested too deeply'],
      ['a step', `await delivery.step('s', () => ${deep})`, 'nested too deeply'],
    ])('fails only the job: %s', async (_, code, text) => {
      const { run } = await start();
      expect(await run(code)).toMatchObject({
        state: 'dead',
        error: expect.stringContaining(text) as unknown,
      });
    });

    it('reports it as progress and returns it, but cannot receive it', async () => {
      const { queue, run } = await start();
      expect(JSON.stringify(await run(`await delivery.progress(${deep}); return ${deep}`))).toBe(json);
      await queue.enqueue(JSON.parse(json), { id: 'deep' });
      expect(JSON.stringify(await queue.waitFor('deep'))).toContain('nested too deeply');
    });
  });

  it.each(['module.exports = () => 7', 'exports.__esModule = true; exports.default = () => 7'])(
    'may be CommonJS: %s',
    async (code) => {
      const { run } = await start({}, moduleOf(code, 'cjs'));
      expect(await run('')).toBe(7);
    },
  );
});

describe('a handler process', () => {
  it('is reused, and has exited when work returns', async () => {
    const { run, stop, working } = await start({ concurrency: 2 });
    const pids = new Set((await Promise.all(Array.from({ length: 30 }, () => run(pid)))) as number[]);
    expect(pids.size).toBeLessThanOrEqual(2);
    stop.abort();
    await working;
    expect([...pids].filter(isRunning)).toEqual([]);
  });

  // guarantees.md: handler-process-exits
  it("has exited before its timeout frees its job's group", async () => {
    const { queue, run } = await start({ drainTimeoutMs: Infinity });
    const child = (await run(pid)) as number;
    await queue.enqueue(spin, { id: 'long', group: 'g', timeoutMs: 20 });
    expect(await queue.waitFor('long')).toMatchObject({ state: 'dead' });
    expect(isRunning(child)).toBe(false);
  });

  // guarantees.md: handler-process-exits
  it('is killed when its job times out', async () => {
    const { queue, run } = await start({ drainTimeoutMs: Infinity });
    const first = (await run(pid)) as number;
    await queue.enqueue(spin, { id: 'long', timeoutMs: 20 });
    expect(JSON.stringify(await queue.waitFor('long'))).toMatch(/WaitTimeoutError: .*\b20\b/);
    expect(await run('return 1')).toBe(1);
    expect(isRunning(first)).toBe(false);
  });

  // guarantees.md: handler-process-exits
  it('is killed at the timeout even if it has already settled its job', async () => {
    const { queue, run, errors } = await start({ drainTimeoutMs: Infinity });
    const first = (await run(pid)) as number;
    const clock = vi.spyOn(systemRuntime, 'setTimer');
    onTestFinished(() => clock.mockRestore());
    const timeoutMs = 123_456;
    await queue.enqueue('await delivery.ack(); while (true);', { id: 'long', timeoutMs });
    await queue.waitFor('long');
    expect(isRunning(first)).toBe(true);

    for (const [delayMs, onDue] of clock.mock.calls) if (delayMs === timeoutMs) onDue();

    expect(await run('return 1')).toBe(1);
    expect(isRunning(first)).toBe(false);
    expect(errors.map(String)).toEqual([expect.stringMatching(/"long".*123456/)]);
    expect(await queue.waitFor('long')).toMatchObject({ state: 'completed' });
  });

  // guarantees.md: handler-process-exits
  it('is killed when its job is lost, even after it was asked to stop', async () => {
    const { queue, startJob, stop, working } = await start({ drainTimeoutMs: Infinity });
    const child = await startJob(spin);
    stop.abort();
    await queue.forceRelease('long');
    await working;
    expect(isRunning(child)).toBe(false);
  });

  it('kills itself at its deadline, even if it learns of the deadline late', async () => {
    const child = await (await start({}, undefined, { sessionTtlMs: 6_000 })).startJob(spin);
    // Simulate a one-minute pause of this process after every clock read.
    const clock = vi.spyOn(process.hrtime, 'bigint');
    clock.mockReturnValue(process.hrtime.bigint() - 60_000_000_000n);
    onTestFinished(() => clock.mockRestore());
    await untilGone(child);
  });

  it('causes one warning if its module never finishes loading', async () => {
    const warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
    onTestFinished(() => warn.mockRestore());
    const clock = new VirtualClock();
    const runtime = { ...systemRuntime, setTimer: clock.setTimer.bind(clock) };
    const url = moduleOf('await new Promise(() => {});').href;
    const pool = new Pool(
      { runtime, queue: 'queue "q"', url, execArgv: [], maxJobs: Infinity },
      new Reporter(),
    );
    onTestFinished(() => pool.close());
    void Promise.allSettled([1, 2].map(() => pool.acquire(new AbortController().signal, () => {})));

    await clock.advance(29_999);
    expect(warn).not.toHaveBeenCalled();
    await clock.advance(1);
    expect(warn.mock.calls).toEqual([[expect.stringContaining(url), { type: 'ConclaveWarning' }]]);
  });

  it('is killed together with its subprocesses if it keeps running after its job is canceled', async () => {
    const { queue, startJob, run } = await start({ drainTimeoutMs: 10 });
    const sleeper = await startJob(
      `delivery.progress((await import('node:child_process')).spawn('sleep', ['100']).pid); while (true);`,
    );
    await queue.cancel('long');
    expect(await queue.waitFor('long')).toMatchObject({ state: 'cancelled' });
    await untilGone(sleeper);
    expect(await run('return 1')).toBe(1);
  });

  it('is kept if it responds to the signal', async () => {
    const { queue, startJob, run } = await start({ drainTimeoutMs: Infinity });
    const child = await startJob(`delivery.progress(process.pid);
      await new Promise((resolve) => (delivery.signal.onabort = resolve));
      return [delivery.isCancelled, delivery.signal.reason.name, delivery.stopping.aborted]`);
    await queue.cancel('long');
    expect(await queue.waitFor('long')).toMatchObject({ result: [true, 'ReleaseRequest', true] });
    expect(await run(pid)).toBe(child);
  });

  it('is killed at the drain timeout, and its job is returned without using an attempt', async () => {
    const { queue, startJob, stop, working } = await start({ drainTimeoutMs: 10 });
    const child = await startJob(spin);
    stop.abort();
    await working;
    expect(isRunning(child)).toBe(false);
    expect((await queue.receive({ timeoutMs: 0 })).attempt).toBe(1);
  });

  it('is killed when the client has closed', async () => {
    const { conclave, startJob, working } = await start({ drainTimeoutMs: Infinity });
    const child = await startJob(spin);
    await conclave.close({ drainTimeoutMs: 0 });
    await expect(working).rejects.toMatchObject({ code: 'CLOSED' });
    expect(isRunning(child)).toBe(false);
  });

  it("is killed earlier if work's drain timeout is shorter than the client's, and its job is returned without using an attempt", async () => {
    const { conclave, address, startJob } = await start({ drainTimeoutMs: 10 });
    await using other = await connect(address);
    await startJob(spin);
    await conclave.close({ drainTimeoutMs: 50_000 });
    expect((await other.queue('q').receive({ timeoutMs: 0 })).attempt).toBe(1);
  });

  it('uses no attempt if it dies while idle', async () => {
    const { run } = await start();
    const first = (await run(pid)) as number;
    process.kill(first, 'SIGKILL');
    await vi.waitFor(() => expect(() => process.kill(first, 0)).toThrow(), pollOptions);
    expect(await run('return delivery.attempt')).toBe(1);
  });
});

describe('during a drain, a handler in a child process', () => {
  const until = (name: string): string =>
    `delivery.progress(process.pid); await new Promise((resolve) => (delivery.${name}.onabort = resolve));`;
  const pause = (ms: number, options = '{}'): string =>
    `await (await import('node:timers/promises')).setTimeout(${ms}, 0, ${options});`;
  const forever = { drainTimeoutMs: Infinity };

  it('sees stopping abort before signal, and finishes its job', async () => {
    const { conclave, address, startJob, working } = await start();
    await using other = await connect(address);
    await startJob(
      `${until('stopping')} ${pause(20)} return [delivery.signal.aborted, delivery.stopping.reason.code]`,
    );
    await Promise.all([conclave.shutdown(forever), working]);
    expect(await other.queue('q').waitFor('long')).toMatchObject({ result: [false, 'CLOSED'] });
  });

  const interrupted = (signal = 'delivery.stopping'): string => `try { ${signal}.throwIfAborted() } catch {}`;
  const logs = `JSON.stringify({ delivery }); (await import('node:util')).inspect(delivery);`;

  it.each([
    ['reads isLastAttempt', 'throw new Error(delivery.isLastAttempt)', 'true', 1],
    [
      'logs and copies its job',
      `${logs} Object.entries(delivery); throw new Error({ ...delivery }.isLastAttempt)`,
      'true',
      1,
    ],
    [
      'logs its job after an interruption',
      `${interrupted()} ${logs} throw new Error(delivery.toJSON().isLastAttempt)`,
      'false',
      1,
    ],
    [
      'reads isLastAttempt after an interruption',
      `${interrupted('({ ...delivery }).stopping')} throw new Error(delivery.isLastAttempt)`,
      'false',
      1,
    ],
    [
      'has read the reason of stopping',
      'AbortSignal.any([delivery.stopping]); delivery.stopping.reason; throw new Error(delivery.isLastAttempt)',
      'true',
      1,
    ],
  ])('fails its last attempt if it %s', async (_, code, message, dead) => {
    const { queue, startJob, stop, working, errors } = await start({ drain: true, ...forever });
    await startJob(`${until('stopping')} ${code}`);
    stop.abort();
    await working;
    expect(errors).toMatchObject([{ message }]);
    expect(await queue.inspect()).toMatchObject({ dead });
  });

  it('may clean up after the drain timeout of its worker', async () => {
    const { queue, startJob, stop, working } = await start({ drain: true, drainTimeoutMs: 2_000 });
    await startJob(`${until('signal')} ${pause(20)} return 'rolled back'`);
    stop.abort();
    await working;
    expect(await queue.get('long')).toMatchObject({ result: 'rolled back' });
  });

  it("may finish after the worker's own drain timeout while the shutdown waits", async () => {
    const { conclave, address, startJob, working } = await start({ drainTimeoutMs: 1 });
    await using other = await connect(address);
    const child = await startJob(`${until('signal')} ${pause(200)} return 'finished'`);
    await Promise.all([conclave.shutdown(forever), working]);
    expect(await other.queue('q').waitFor('long', { timeoutMs: 5_000 })).toMatchObject({
      result: 'finished',
    });
    expect(isRunning(child)).toBe(false);
  });

  it.each([
    ['the shutdown times out', {}, { drainTimeoutMs: 0 }],
    ['its worker does not drain', { drain: false }, forever],
  ])('is killed if %s, and its job is returned without using an attempt', async (_, options, shutdown) => {
    const warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
    onTestFinished(() => warn.mockRestore());
    const { conclave, address, startJob, working } = await start({ drainTimeoutMs: 10, ...options });
    await using other = await connect(address);
    const child = await startJob(spin);
    await Promise.all([conclave.shutdown(shutdown), working]);
    expect(isRunning(child)).toBe(false);
    expect((await other.queue('q').receive({ timeoutMs: 0 })).attempt).toBe(1);
  });

  it.each([
    `${until('stopping')} throw delivery.stopping.reason`,
    `delivery.progress(1); ${pause(1e6, '{ signal: delivery.stopping }')}`,
  ])('returns its job without using an attempt if it throws because of stopping: %s', async (code) => {
    const { queue, startJob, stop, working, errors } = await start({ drain: true, ...forever });
    await startJob(code);
    stop.abort();
    await working;
    expect(errors).toEqual([]);
    expect((await queue.receive({ timeoutMs: 0 })).attempt).toBe(1);
  });
});

describe('a handler process is replaced', () => {
  it.each(['throw new Error("no")', 'await delivery.retry()', 'await delivery.fail("no")'])(
    'after %s, so that a leftover timer cannot crash the next job',
    async (failure) => {
      const { run } = await start();
      const first = (await run(pid)) as number;
      const leftover = 'setInterval(() => { if (globalThis.isNextJob) throw new Error("leftover"); }, 1)';
      expect(await run(`${leftover}; ${failure}`)).toMatchObject({ state: 'dead' });
      const next = 'globalThis.isNextJob = true; await new Promise((resolve) => setTimeout(resolve, 5))';
      expect(await run(`${next}; ${pid}`)).toEqual(expect.any(Number));
      expect(isRunning(first)).toBe(false);
    },
  );

  it('after maxJobsPerProcess jobs, once it has run its exit listeners', async () => {
    const { queue, errors } = await start({ maxJobsPerProcess: 2 });
    const ids = ['a', 'b', 'c', 'd', 'e'];
    const marker = join(folder, 'exited');
    const onExit = `const fs = await import('node:fs'); process.on('exit', () => fs.writeFileSync(${JSON.stringify(marker)}, ''))`;
    await queue.enqueueAll(ids.map((id) => ({ id, value: `${onExit}; ${pid}` })));
    const pids = (await Promise.all(ids.map((id) => queue.waitFor(id)))).map((end) =>
      end.state === 'completed' ? (end.result as number) : NaN,
    );
    expect(pids.map((each) => pids.indexOf(each))).toEqual([0, 0, 2, 2, 4]);
    expect(pids.map(isRunning)).toEqual([false, false, false, false, true]);
    expect([existsSync(marker), errors]).toEqual([true, []]);
  });

  it.each(['crashed in a job', 'died while idle'])(
    'when the module loads again, if it %s, and no job is held or uses an attempt until then',
    async (mode) => {
      const warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
      onTestFinished(() => warn.mockRestore());
      const { queue, run, module, errors } = await start();
      const first = (await run(pid)) as number;
      writeFileSync(module, 'throw Object.assign(new TypeError("no GPU"), { pid: process.pid })');
      if (mode === 'crashed in a job') await run('process.exit(1)');
      else process.kill(first, 'SIGKILL');
      await vi.waitFor(() => expect(() => process.kill(first, 0)).toThrow(), pollOptions);
      const next = run('return delivery.attempt');

      const loadErrors = (): unknown[] => errors.filter((error) => String(error).includes('no GPU'));
      await vi.waitUntil(() => loadErrors().length >= 3, pollOptions);
      expect(await queue.inspect()).toMatchObject({ ready: 1, running: [] });
      writeFileSync(module, interpreter);

      expect(await next).toBe(1);
      for (const { cause } of loadErrors() as { cause: { pid: number } }[]) await untilGone(cause.pid);
      expect(warn.mock.calls).toEqual([[expect.stringContaining(module.href), { type: 'ConclaveWarning' }]]);
    },
  );

  it('with an error report if it keeps dying before it gets a job', async () => {
    const pidFile = join(folder, 'dying');
    const module = moduleOf(`import { writeFileSync } from 'node:fs';
      writeFileSync(${JSON.stringify(pidFile)}, String(process.pid));
      ${interpreter}`);
    let deaths = 0;
    // The schema runs after the process has loaded, and before it gets the job.
    const validate = async (value: unknown): Promise<{ value: unknown }> => {
      if (deaths === 3) return { value };
      deaths++;
      const child = Number(readFileSync(pidFile, 'utf8'));
      process.kill(child, 'SIGKILL');
      await vi.waitFor(() => expect(() => process.kill(child, 0)).toThrow(), pollOptions);
      return { value };
    };
    const schema: StandardSchema = { '~standard': { version: 1, vendor: 'test', validate } };
    const { conclave, queue, errors } = await start({}, module, { schema });
    await conclave.queue('q').enqueue('return delivery.attempt', { id: 'a' });

    expect(await queue.waitFor('a')).toMatchObject({ result: 1 });
    expect(errors.map(String)).toEqual(Array(2).fill(expect.stringContaining('before they get a job')));
  });

  it('only until work stops, if the module never loads again', async () => {
    const warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
    onTestFinished(() => warn.mockRestore());
    const { run, module, errors, stop, working } = await start({ maxJobsPerProcess: 1 });
    await run(`(await import('node:fs')).rmSync(new URL(${JSON.stringify(module.href)}))`);
    await vi.waitUntil(() => errors.length > 0, pollOptions);
    stop.abort();
    await expect(working).resolves.toBeUndefined();
  });
});

describe('work rejects without using an attempt', () => {
  it.each([
    ['is missing', pathToFileURL(join(folder, 'missing.js')), 'Cannot find module'],
    ['has no default export', moduleOf('export function resize() {}'), 'export default'],
    ['throws', moduleOf('throw new Error("no GPU")'), 'no GPU'],
    ['exits', moduleOf('process.exit(3)'), / 3\b/],
    [
      'works on itself',
      moduleOf(
        `import { connect } from 'conclave'; await (await connect('memory:')).queue('q').work(new URL(import.meta.url));`,
      ),
      /TypeError: .*\bwork\b/,
    ],
  ])('if the module %s', async (_, module, message) => {
    await using conclave = await connect('memory:');
    const queue = conclave.queue('q');
    await queue.enqueue('x');
    const { revision } = (await conclave.store.get('any')).header;
    await expect(queue.work(module)).rejects.toThrow(message);
    expect(await conclave.store.get('any')).toMatchObject({ header: { revision } });
  });

  it.each<[unknown, object, Error]>([
    ['./resize.js', {}, errorMatching(TypeError, 'import.meta.url')],
    [new URL('node:fs'), {}, errorMatching(TypeError, 'node:')],
    [moduleOf(''), { concurrency: 0 }, errorMatching(RangeError, 'concurrency')],
    [moduleOf(''), { execArgs: [] }, errorMatching(TypeError, '"execArgs"')],
    [moduleOf(''), { execArgv: '--inspect' }, errorMatching(TypeError, 'execArgv')],
    [moduleOf(''), { execArgv: ['tsx'] }, errorMatching(TypeError, 'execArgv')],
    [moduleOf(''), { maxJobsPerProcess: 0 }, errorMatching(RangeError, 'maxJobsPerProcess')],
    [moduleOf(''), { maxJobsPerProcess: 1.5 }, errorMatching(RangeError, 'maxJobsPerProcess')],
    [moduleOf(''), { maxJobsPerProcess: '2' }, errorMatching(TypeError, 'maxJobsPerProcess')],
    [() => {}, { maxJobsPerProcess: 1 }, errorMatching(TypeError, '"maxJobsPerProcess"')],
    [() => {}, { execArgv: [] }, errorMatching(TypeError, '"execArgv"')],
  ])('for invalid input %#', async (module, options, error) => {
    const { working } = await start(options, module as URL);
    await expect(working).rejects.toThrow(error);
  });
});
