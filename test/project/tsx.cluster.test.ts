// In a CommonJS project tsx compiles the package for `require`, while `import()` loads its files again as ES modules.
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Cluster } from '../support/rig/cluster.js';
import { fromNpm, installTimeoutMs } from '../support/rig/packages.js';
import { Consumer } from './consumer.js';

const consumer = new Consumer();
let cluster: Cluster;
let tsx: string;

beforeAll(async () => {
  cluster = await Cluster.start();
  consumer.write('package.json', '{ "type": "commonjs" }');
  const [folder] = await Promise.all([fromNpm('tsx@4.23'), consumer.installPacked()]);
  tsx = join(folder, 'node_modules/tsx/dist/cli.mjs');
}, installTimeoutMs);

afterAll(async () => {
  consumer.remove();
  await cluster.dispose();
});

/** Runs the body of an async function under tsx, and returns its result. */
async function resultOf(body: string): Promise<unknown> {
  const program = `
    import { pathToFileURL } from 'node:url';
    import { connect, FailJob, NotFoundError, WaitTimeoutError } from 'conclave';
    import { devServer } from 'conclave/testing';

    const etcd = { endpoints: ${JSON.stringify(cluster.endpoints)}, sessionTtlMs: 60_000, dialTimeoutMs: 30_000 };
    const stop = new AbortController();
    const { signal } = stop;

    async function main(): Promise<unknown> {${body}}
    void main().then((result) => console.log(JSON.stringify(result)));
  `;
  consumer.write('main.ts', program);
  return JSON.parse(await consumer.run(process.execPath, [tsx, 'main.ts'], 100_000));
}

it.each([
  ['etcd', 'etcd'],
  ['memory:', "'memory:'"],
  ['the dev server', 'server.address'],
])('locks, runs jobs and throws errors of the exported classes on %s', async (_, target) => {
  const result = await resultOf(`
    await using server = await devServer();
    await using conclave = await connect(${target});
    const mutex = conclave.mutex('m');
    const nested = await mutex.run(() => mutex.acquire().catch((error) => error));
    await using hold = await mutex.acquire();
    const timeout = await mutex.acquire({ timeoutMs: 50 }).catch((error) => error);
    const notFound = await conclave.store.lease.revoke(1n).catch((error) => error);

    const queue = conclave.queue<number>('doubles');
    await queue.schedule('yearly', { cron: '0 0 1 1 *' }, 0);
    const working = queue.work(({ value }) => value * 2, { signal });
    const end = await queue.waitFor((await queue.enqueue(21)).id);
    stop.abort();
    await working;
    return { end, nested: nested.code, isTimeout: timeout instanceof WaitTimeoutError, isNotFound: notFound instanceof NotFoundError };
  `);
  expect(result).toMatchObject({
    end: { state: 'completed', result: 42 },
    nested: 'ALREADY_HELD',
    isTimeout: true,
    isNotFound: true,
  });
});

it('administers etcd, and reports its errors with the exported classes', async () => {
  const result = await resultOf(`
    await using conclave = await connect(etcd);
    const { members } = await conclave.store.cluster.list();
    const error = await conclave.store.auth.users.get('unknown').catch((error) => error);
    return { members: members.length, code: error.code, isNotFound: error instanceof NotFoundError };
  `);
  expect(result).toEqual({ members: cluster.endpoints.length, code: 'NOT_FOUND', isNotFound: true });
});

it('keeps a lock beyond its TTL with the keep-alive thread', async () => {
  const result = await resultOf(`
    await using conclave = await connect({ ...etcd, keepAlive: 'thread', sessionTtlMs: 8_000 });
    return await conclave.mutex('blocked').run(async (hold) => {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 9_000);
      return (await conclave.mutex('blocked').inspect()).holder?.key === hold.key;
    });
  `);
  expect(result).toBe(true);
});

it('runs a TypeScript handler in a child process, and reports its errors with the exported classes', async () => {
  consumer.write(
    'handler.ts',
    `import { FailJob, NotFoundError, type ProcessDelivery } from 'conclave';
    export default ({ id }: ProcessDelivery): number => {
      if (id === 'fatal') throw new FailJob('no retry');
      if (id === 'missing') throw new NotFoundError('missing');
      return process.ppid;
    };`,
  );
  const result = await resultOf(`
    await using conclave = await connect(etcd);
    const queue = conclave.queue('children');
    const errors: unknown[] = [];
    await queue.enqueue(null, { id: 'missing', attempts: 1 });
    await queue.enqueue(null, { id: 'fatal', attempts: 5 });
    await queue.enqueue(null, { id: 'good' });
    const working = queue.work(pathToFileURL('handler.ts'), { signal, onError: (error) => errors.push(error) });
    const [missing, fatal, good] = await Promise.all(['missing', 'fatal', 'good'].map((id) => queue.waitFor(id)));
    stop.abort();
    await working;
    return {
      states: [missing.state, fatal.state],
      ranInChild: good.result === process.pid,
      errors: errors.map((error) => [error instanceof NotFoundError, error instanceof FailJob]),
    };
  `);
  expect(result).toEqual({
    states: ['dead', 'dead'],
    ranInChild: true,
    errors: [
      [true, false],
      [false, true],
    ],
  });
});
