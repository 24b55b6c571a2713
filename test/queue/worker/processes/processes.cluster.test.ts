import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { type Conclave, connect } from '../../../../src/index.js';
import { Consumer } from '../../../project/consumer.js';
import { root } from '../../../project/program.js';
import { runSnippetIn } from '../../../project/snippet-runner.js';
import { snippetsOf } from '../../../project/snippets.js';
import { Cluster } from '../../../support/rig/cluster.js';
import { isRunning, progressOf, untilGone } from './processes.js';

const handler = `
  import { once } from 'node:events';
  import { setTimeout as sleep } from 'node:timers/promises';
  import { FailJob } from 'conclave';
  export default async function ({ value, progress, signal, stopping, attempt }) {
    progress(process.pid);
    if (value === 'spin') while (true);
    if (value === 'compute') for (const end = Date.now() + 6_000; Date.now() < end; );
    if (value === 'drain') await once(signal, 'abort');
    if (value === 'finish') await once(stopping, 'abort').then(() => sleep(200, 0, { signal }));
    if (value === 'exit') process.exit(3);
    if (value === 'reject') void Promise.reject(new Error('nobody catches this'));
    if (value === 'grow') for (const all = []; ; ) all.push(new Array(100_000).fill(0));
    if (value === 'fail') throw new FailJob('attempt ' + attempt);
    return { attempt, execArgv: process.execArgv, preloaded: globalThis.preloaded };
  }`;
const worker = `
  import { pathToFileURL } from 'node:url';
  import { connect } from 'conclave';
  const { ETCD, QUEUE, HANDLER, OPTIONS, TTL_MS } = process.env;
  const stop = new AbortController();
  process.stdin.on('end', () => process.exit(1)).resume().unref(); // if the test is killed
  process.on('SIGINT', () => stop.abort());
  connect({ endpoints: [ETCD], sessionTtlMs: Number(TTL_MS) }).then(async (conclave) => {
    await conclave.queue(QUEUE).work(pathToFileURL(HANDLER), { signal: stop.signal, ...JSON.parse(OPTIONS) });
    await conclave.close();
  });`;

const consumer = new Consumer();
let cluster: Cluster;
let conclave: Conclave;
let queues = 0;

beforeAll(async () => {
  await consumer.installPacked();
  consumer.write('handler.mjs', handler);
  consumer.write('worker.mjs', worker);
  cluster = await Cluster.start();
  conclave = await connect({ endpoints: cluster.endpoints });
}, 300_000);

afterAll(async () => {
  consumer.remove();
  await conclave.close();
  await cluster.dispose();
});

/** Starts a worker that uses the packed package, with its own queue and process group. */
function start({
  args = ['worker.mjs'],
  cwd = consumer.folder,
  module = 'handler.mjs',
  options = {},
  ttlMs = 60_000,
} = {}) {
  const name = `q${queues++}`;
  const env = {
    ...process.env,
    ETCD: cluster.endpoints[0],
    QUEUE: name,
    HANDLER: module,
    OPTIONS: JSON.stringify(options),
    TTL_MS: String(ttlMs),
  };
  const parent = spawn(process.execPath, args, {
    cwd,
    env,
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  onTestFinished(() => void parent.kill('SIGKILL'));
  const queue = conclave.queue(name);
  const outcomeOf = async (id: string, attempts = 1): Promise<unknown> => {
    await queue.enqueue(id, { id, attempts });
    return queue.waitFor(id);
  };
  return { parent, queue, outcomeOf };
}

it('the example in the manual prints the documented output', async () => {
  const page = 'docs/guide/queues/worker-processes.md';
  const [module, main] = snippetsOf(page, readFileSync(join(root, page), 'utf8'));
  consumer.write('count-primes.mjs', module!.code);
  const code = main!.code.replace('http://127.0.0.1:2379', cluster.endpoints[0]!);
  expect(main!.output).toBeDefined();
  await runSnippetIn({ ...main!, code }, { cwd: consumer.folder });
});

it('a handler that computes for longer than the TTL keeps its job', async () => {
  expect(await start({ ttlMs: 5_000 }).outcomeOf('compute')).toMatchObject({ result: { attempt: 1 } });
});

// guarantees.md: handler-process-exits
it.each(['SIGKILL', 'SIGSTOP'] as const)(
  'a handler in an infinite loop exits when its parent gets %s',
  async (signal) => {
    const { parent, queue } = start({ ttlMs: 5_000 });
    await queue.enqueue('spin');
    const child = await progressOf<number>(queue);
    expect(isRunning(child)).toBe(true);
    parent.kill(signal);
    await untilGone(child);
  },
);

it('an idle handler process exits when its parent is killed', async () => {
  const { parent, queue, outcomeOf } = start();
  const end = outcomeOf('drain');
  const child = await progressOf<number>(queue);
  await queue.cancel('drain');
  await end;
  expect(isRunning(child)).toBe(true);
  parent.kill('SIGKILL');
  await untilGone(child);
});

it('Ctrl-C to the process group drains the worker, even if the child is also signaled directly', async () => {
  const { parent, queue, outcomeOf } = start();
  const end = outcomeOf('drain');
  const child = await progressOf<number>(queue);
  for (const signal of ['SIGHUP', 'SIGINT', 'SIGTERM', 'SIGUSR2']) process.kill(child, signal);
  process.kill(-parent.pid!, 'SIGINT');
  expect(await once(parent, 'exit')).toEqual([0, null]);
  expect(await end).toMatchObject({ result: { attempt: 1 } });
  expect(isRunning(child)).toBe(false);
});

it.each(['SIGINT', 'SIGTERM'])(
  'with shutdownOnSignals, a job finishes if every process gets %s',
  async (signal) => {
    consumer.write(
      'service.mjs',
      `import { connect } from 'conclave';
    process.stdin.on('end', () => process.exit(1)).resume().unref(); // if the test is killed
    const conclave = await connect(process.env.ETCD);
    conclave.shutdownOnSignals({ drainTimeoutMs: 60_000 });
    await conclave.queue(process.env.QUEUE).work(new URL('./handler.mjs', import.meta.url));`,
    );
    const { parent, queue, outcomeOf } = start({ args: ['service.mjs'] });
    const end = outcomeOf('finish');
    for (const group of [await progressOf<number>(queue), parent.pid!]) process.kill(-group, signal);
    expect(await once(parent, 'exit')).toEqual([0, null]);
    expect(await end).toMatchObject({ result: { attempt: 1 } });
  },
);

it('a process that exits, crashes or runs out of memory fails only its own job', async () => {
  const { queue, outcomeOf } = start({ options: { concurrency: 2, execArgv: ['--max-old-space-size=48'] } });
  const concurrent = outcomeOf('drain');
  await progressOf(queue);
  const outcomes = await Promise.all(['exit', 'reject', 'grow', 'fine'].map((id) => outcomeOf(id)));
  expect(outcomes.map((end) => JSON.stringify(end))).toEqual(
    [/"error":"[^"]*\b3\b/, /Error: nobody catches/, /memory/, /"completed"/].map((pattern): unknown =>
      expect.stringMatching(pattern),
    ),
  );
  await queue.cancel('drain');
  expect(await concurrent).toMatchObject({ result: { attempt: 1 } });
});

it('a child inherits --import, but neither --inspect nor -e', async () => {
  consumer.write('preload.mjs', 'globalThis.preloaded = true;');
  const execArgv = ['--import', './preload.mjs'];
  const { outcomeOf } = start({
    args: ['--inspect=127.0.0.1:0', ...execArgv, '--input-type=module', '-e', worker],
  });
  expect(await outcomeOf('fine')).toMatchObject({ result: { execArgv, preloaded: true } });
});

it.each([
  ['esm', '.mjs'],
  ['cjs', '.cjs'],
] as const)('minified bundles (%s) need no other files', async (format, extension) => {
  const elsewhere = new Consumer();
  onTestFinished(() => elsewhere.remove());
  const { warnings } = await build({
    entryPoints: ['worker.mjs', 'handler.mjs'].map((name) => join(consumer.folder, name)),
    outdir: elsewhere.folder,
    outExtension: { '.js': extension },
    ...{ bundle: true, minify: true, platform: 'node', format },
  });
  expect(warnings).toEqual([]);
  const { outcomeOf } = start({
    args: [`worker${extension}`],
    cwd: elsewhere.folder,
    module: `handler${extension}`,
  });
  expect(await outcomeOf('fail', 3)).toMatchObject({ error: 'FailJob: attempt 1' });
});
