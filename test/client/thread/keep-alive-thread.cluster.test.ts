import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { build } from 'esbuild';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Conclave, connect } from '../../../src/index.js';
import { until } from '../../cli/conclave-program.js';
import { Consumer } from '../../project/consumer.js';
import { Certificates } from '../../support/rig/certificates.js';
import { Cluster } from '../../support/rig/cluster.js';
import { Proxy } from '../../support/rig/proxy.js';

const sessionTtlMs = 8_000;
const consumer = new Consumer();
let cluster: Cluster;
let rival: Conclave;

beforeAll(async () => {
  cluster = await Cluster.start();
  rival = await connect({ endpoints: cluster.endpoints, sessionTtlMs: 60_000 });
  await consumer.installPacked();
}, 300_000);

afterAll(async () => {
  consumer.remove();
  await rival.close();
  await cluster.dispose();
});

interface Script {
  /** Additional `connect` options, as source text. */
  readonly options?: string;
  /** Code that runs under the lock before the event loop is blocked. */
  readonly before?: string;
  /** Code that runs after the event loop is unblocked. */
  readonly after?: string;
  readonly stallMs?: number;
}

/**
 * Starts a process that acquires a lock and blocks its event loop until `stallMs` elapses or the lock is
 * lost. Resolves when the stall starts.
 */
async function startHolder({
  options = '',
  before = '',
  after = '',
  stallMs = sessionTtlMs + 2_000,
}: Script = {}) {
  const name = randomUUID();
  const program = `
    import { writeSync } from 'node:fs';
    import { connect, put } from 'conclave';
    const say = (line) => writeSync(1, line + '\\n');
    let worker;
    process.on('worker', (started) => (worker = started));
    const conclave = await connect({ endpoints: '${cluster.endpoints.join()}', keepAlive: 'thread', sessionTtlMs: ${sessionTtlMs}, dialTimeoutMs: 30000, ${options} });
    const hold = await conclave.mutex('${name}').acquire();
    ${before}
    say('computes');
    const until = performance.now() + ${stallMs};
    while (hold.isHeld() && performance.now() < until) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50);
    ${after}
    say(hold.isHeld() ? await hold.release().then(() => 'kept') : hold.signal.reason?.cause?.reason);
    await conclave.close();
  `;
  const child = spawn(process.execPath, ['--input-type=module', '-e', program], {
    cwd: consumer.folder,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const exited = once(child, 'exit');
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  expect((await lines.next()).value).toBe('computes');
  /**
   * Returns what the process reported about its lock. The process must exit on its own, which shows that
   * `close` left nothing open.
   */
  const outcome = async (): Promise<unknown> => {
    expect(await exited).toEqual([0, null]);
    return (await lines.next()).value;
  };
  return { name, child, outcome, [Symbol.dispose]: () => void child.kill('SIGKILL') };
}

describe.concurrent("keepAlive: 'thread', from the packed package", { timeout: 120_000 }, () => {
  it("hands a queue's maintenance to another process, and keeps the lock", async () => {
    using holder = await startHolder({
      before: `
        await conclave.queue('stalled').enqueue('first', { delayMs: 100 });
        await (await conclave.queue('stalled').receive()).ack();`,
      stallMs: 120_000,
    });
    await rival.queue('stalled').enqueue('due', { delayMs: 100 });

    await using delivery = await rival.queue('stalled').receive({ timeoutMs: 60_000 });

    expect(delivery.value).toBe('due');
    expect(await rival.mutex(holder.name).tryAcquire()).toBeUndefined();
  });

  // guarantees.md: thread-keeps-lock
  it('keeps a lock beyond the TTL across a broken connection, with certificates and a password provided by functions', async () => {
    await using certificates = await Certificates.create();
    await using safe = await Cluster.start({
      certificates,
      rootPassword: 'secret',
      flags: ['--bcrypt-cost=4'],
    });
    await using proxy = await Proxy.start(safe.endpoints[0]!);
    using holder = await startHolder({
      options: `endpoints: '${proxy.endpoint.replace('http:', 'https:')}', username: 'root', password: async () => 'secret',
        tls: () => ({ ca: Buffer.from(${JSON.stringify(certificates.authority.cert)}) })`,
    });
    // Not `expect.poll`, which throws once another of these concurrent tests has ended.
    await until(() => proxy.accepted > 1, 'the thread has connected', 30_000);
    proxy.cut();
    expect(await holder.outcome()).toBe('kept');
  });

  it('completes requests that were sent just before the stall', async () => {
    using holder = await startHolder({
      options: 'dialTimeoutMs: 9000',
      before:
        "const requests = [conclave.store.get('k'), ...[...'abcdefgh'].map((key) => hold.commit([put(key, '')]))];",
      after: 'await Promise.all(requests);',
    });
    expect(await holder.outcome()).toBe('kept');
  });

  it('does not keep the process of a handler alive, and its job is retried', async () => {
    consumer.write(
      'handler.mjs',
      `export default async ({ attempt }) => {
        if (attempt === 1) await new Promise(() => process.kill(process.ppid, 'SIGUSR2'));
        return attempt;
      };`,
    );
    using holder = await startHolder({
      before: `const [queue, stop] = [conclave.queue('in-processes'), new AbortController()];
        await queue.enqueue(1, { id: 'job' });
        const working = queue.work(new URL('./handler.mjs', import.meta.url), { signal: stop.signal, onError() {} });
        await new Promise((resolve) => process.once('SIGUSR2', resolve));`,
      after: "await queue.waitFor('job'); stop.abort(); await working;",
    });
    expect(await holder.outcome()).toBe('kept');
    expect(await rival.queue('in-processes').waitFor('job')).toMatchObject({ result: 2 });
  });

  it('uses the endpoints that cluster.sync discovered', async () => {
    await using proxy = await Proxy.start(cluster.endpoints[0]!);
    using holder = await startHolder({
      options: `endpoints: '${proxy.endpoint}'`,
      before: 'await conclave.store.cluster.sync();',
    });
    await proxy.set('refuse');
    proxy.cut();
    expect(await holder.outcome()).toBe('kept');
  });

  // guarantees.md: thread-restart
  it('replaces a thread that died', async () => {
    using holder = await startHolder({
      before: "worker.terminate(); await new Promise((resolve) => process.once('worker', resolve));",
    });
    expect(await holder.outcome()).toBe('kept');
  });

  // guarantees.md: thread-stall-limit
  it('passes the lock of a hung process to the next waiter', async () => {
    using holder = await startHolder({
      options: 'maxStallMs: 2000',
      before: "say('computes'); Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 120000);",
    });
    await rival.mutex(holder.name).run(() => expect(holder.child.exitCode).toBeNull());
  });

  // guarantees.md: stall-reports-loss
  it('loses the lock if the process is paused', async () => {
    using holder = await startHolder({ stallMs: 100_000 });
    holder.child.kill('SIGSTOP');
    await rival.mutex(holder.name).run(() => holder.child.kill('SIGCONT'));
    expect(await holder.outcome()).toMatch(/^(stalled|revoked)$/);
  });

  it('reports a force-release during a computation', async () => {
    using holder = await startHolder({ stallMs: 100_000 });
    await rival.forceRelease('mutex', holder.name, { reason: 'takes too long' });
    expect(await holder.outcome()).toBe('takes too long');
  });

  const connecting = (): string => `import('conclave')
    .then(({ connect }) => connect({ endpoints: '${cluster.endpoints.join()}', keepAlive: 'thread' }))
    .catch((error) => console.log(error.code, error.message));`;

  it.each([
    ['esm', 'bundle.mjs'],
    ['cjs', 'bundle.cjs'],
  ] as const)('explains how to fix a bundled build (%s)', async (format, name) => {
    const stdin = { contents: connecting(), resolveDir: consumer.folder };
    const outfile = join(consumer.folder, name);
    const { warnings } = await build({
      stdin,
      outfile,
      format,
      bundle: true,
      platform: 'node',
      logLevel: 'silent',
    });
    expect(warnings).toEqual([]);
    expect(await consumer.node(name)).toMatch(/^UNSUPPORTED .*--external:conclave/);
  });

  it('reports why a thread died during startup', async () => {
    consumer.write(
      'preload.cjs',
      "if (!require('node:worker_threads').isMainThread) throw new Error('not in a worker');",
    );
    expect(await consumer.node('--require', './preload.cjs', '-e', connecting())).toMatch(
      /^UNSUPPORTED .*not in a worker/,
    );
  });
});
