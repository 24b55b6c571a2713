import { AsyncLocalStorage, createHook } from 'node:async_hooks';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { expect, it } from 'vitest';
import { connect } from '../../src/index.js';
import { DevServer } from '../../src/dev-server/dev-server.js';

const tenant = new AsyncLocalStorage<string>();

it.each(['memory', 'a server', 'a server, with the keep-alive thread'])(
  'a force-release on %s is reported in the context of no other caller',
  async (kind) => {
    await using server = await DevServer.open();
    const seen: unknown[] = [];
    const record = (): void => void seen.push(tenant.getStore());
    await using client = await tenant.run('connecting', () =>
      connect({
        endpoints: kind === 'memory' ? 'memory:' : server.address,
        logger: { info() {}, warn() {}, error: record },
        sessionTtlMs: 60_000,
        ...(kind.endsWith('thread') && { keepAlive: 'thread' }),
      }),
    );
    await tenant.run('watching', async () => {
      const leaders = client.election('e').observe()[Symbol.asyncIterator]();
      await leaders.next();
      leaders.next().catch(() => {});
    });
    await tenant.run('first', () => client.mutex('a').run(() => {}));
    const { signal } = await client.mutex('b').acquire();
    signal.addEventListener('abort', record);

    await Promise.all([
      once(signal, 'abort'),
      tenant.run('operator', () => client.forceRelease('mutex', 'b', { reason: 'stuck' })),
    ]);

    expect(seen).toEqual([undefined, undefined]);
  },
);

it('sockets, threads and background timers do not keep the context of connect', async () => {
  await using server = await DevServer.open();
  const types = new Set<string>();
  const hook = createHook({
    init: (_, type) => {
      if (tenant.getStore()) types.add(type);
    },
  }).enable();
  await using client = await tenant
    .run('connecting', () => connect({ endpoints: server.address, keepAlive: 'thread' }))
    .finally(() => hook.disable());

  const inTimer = new Promise((resolve) => {
    tenant.run('a', () =>
      client.store.runtime.setTimer(0, () => resolve(tenant.getStore()), { background: true }),
    );
  });

  expect([...types].filter((type) => /TCP|HTTP2SESSION|WORKER|MESSAGEPORT/.test(type))).toEqual([]);
  expect(await inTimer).toBeUndefined();
});

it.each(['password', 'tls'])('a %s function runs in the context of connect', async (option) => {
  await using server = await DevServer.open();
  const seen = new Set<unknown>();
  const read = (): never => {
    seen.add(tenant.getStore());
    throw new Error('no secret');
  };
  const options =
    option === 'tls'
      ? { endpoints: server.address.replace('http:', 'https:'), tls: read }
      : { endpoints: server.address, username: 'app', password: read };
  await using client = await tenant.run('connecting', () => connect({ ...options, skipFirstResponse: true }));

  await tenant.run('a', () => client.store.get('k', { timeoutMs: 1_000 })).catch(() => {});

  expect([...seen]).toEqual(['connecting']);
});

it.each(['--async-context-frame', '--no-async-context-frame'])(
  'with %s, background work does not keep the context of a request that imported the library',
  (flag) => {
    const program = `
    const tenant = new (require('node:async_hooks').AsyncLocalStorage)();
    tenant.run('importing', async () => {
      const client = await require('conclave').connect('memory:');
      const { signal } = await client.mutex('m').acquire();
      signal.onabort = () => console.log(String(tenant.getStore()));
      await client.forceRelease('mutex', 'm', { reason: 'stuck' });
      await client.close();
    });`;

    expect(execFileSync(process.execPath, [flag, '-e', program], { encoding: 'utf8' })).toBe('undefined\n');
  },
);
