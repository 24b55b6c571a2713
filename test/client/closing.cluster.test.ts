import { randomUUID } from 'node:crypto';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';

import { sessionKey } from '../../src/base/keys.js';
import { toText } from '../../src/base/bytes.js';
import { systemRuntime } from '../../src/base/runtime.js';
import { EtcdTransport } from '../../src/transport/etcd/transport.js';
import { prefix } from '../../src/store/model/operations.js';
import { Store } from '../../src/store/store.js';
import { figure, guardMs } from '../lock/fixture.js';
import { programFolder, run } from '../project/program.js';
import { Client } from '../support/rig/client.js';
import { Cluster } from '../support/rig/cluster.js';
import { Proxy } from '../support/rig/proxy.js';

let cluster: Cluster;
let store: Store;

beforeAll(async () => {
  cluster = await Cluster.start();
  const transport = new EtcdTransport({
    endpoints: cluster.endpoints,
    runtime: systemRuntime,
    dialTimeoutMs: 5_000,
  });
  store = new Store(transport, { runtime: systemRuntime });
});

afterAll(async () => {
  await store.close();
  await cluster.dispose();
});

// guarantees.md: process-crash
// shutdown.md: shutdown
it(
  'a process with 50 holds that closes on SIGTERM deletes all its tickets and exits on its own',
  { timeout: 2 * guardMs },
  async () => {
    await using proxy = await Proxy.start(cluster.endpoints[0]!);
    const namespace = randomUUID();
    const sessionTtlMs = 60_000;
    await using client = await Client.connect({ endpoints: [proxy.endpoint], namespace, sessionTtlMs });
    const before = await store.get(prefix(namespace), { countOnly: true });
    const holds = await Promise.all(Array.from({ length: 50 }, (_, i) => client.acquire(`lock ${i}`)));
    // Add a waiter, so that a watch on a wait queue is open too.
    await using holder = await Client.connect({ endpoints: cluster.endpoints, namespace, sessionTtlMs });
    await holder.acquire('contended');
    const waiting = client.acquire('contended');
    await vi.waitFor(
      async () => expect((await store.get(prefix(`${namespace}/lock/contended/`))).count).toBe(2),
      { timeout: guardMs },
    );
    const ttl = await store.lease.list();
    expect(ttl.leases).toHaveLength(2);

    const terminatedAt = performance.now();
    client.signal('SIGTERM');
    const ended = await client.ended;
    figure('close with 50 holds, and end of the process, after SIGTERM', performance.now() - terminatedAt);

    expect({ ...ended, errors: client.errors }).toEqual({ code: 0, signal: null, errors: '' });
    await expect(waiting).rejects.toMatchObject({ code: 'CLOSED' });
    // Only its pipes were still open when close resolved.
    const { resources } = await client.waitForEvent('closed');
    figure('resources of the process after close', JSON.stringify(resources));
    expect(resources).not.toContain('Timeout');
    expect(resources).not.toContain('TCPSocketWrap');
    await expect.poll(() => proxy.connections).toBe(0);

    // Each ticket was deleted explicitly before the lease was revoked. The revocation would have deleted them
    // all in one revision.
    const deletions = new Map<string, bigint>();
    for await (const notice of store.watch(prefix(namespace), {
      startRevision: before.header.revision + 1n,
      exclude: ['put'],
    })) {
      if (notice.kind !== 'events') continue;
      for (const { kv } of notice.events) deletions.set(toText(kv.key), kv.modRevision);
      if ([...deletions.keys()].some((key) => key.startsWith(`${namespace}/session/`))) break;
    }
    const leaseId = BigInt(`0x${holds[0]!.key.split('/').at(-1)!.split('-')[0]!}`);
    const revokedAt = deletions.get(sessionKey(namespace, leaseId))!;
    const revisions = holds.map(({ key }) => deletions.get(key)!);
    expect(revisions.filter((revision) => revision < revokedAt)).toHaveLength(50);
    expect((await store.lease.list()).leases).not.toContain(leaseId);
  },
);

it('a process whose only callback awaits close stays alive until it has released its lock, then exits', async () => {
  const folder = programFolder();
  const program = join(folder, 'program.mjs');
  writeFileSync(
    program,
    `import { connect } from 'conclave';
    const conclave = await connect({ endpoints: [process.argv[2]], namespace: process.argv[3], sessionTtlMs: 60_000 });
    void conclave.mutex('m').run(async () => {
      await conclave.close();
      console.log('closed');
    });`,
  );
  const namespace = randomUUID();
  try {
    expect(await run(process.execPath, [program, cluster.endpoints[0]!, namespace], { cwd: folder })).toBe(
      'closed\n',
    );
  } finally {
    rmSync(folder, { recursive: true });
  }
  expect((await store.get(prefix(namespace))).count).toBe(0);
});

// shutdown.md: shutdown
it(
  'a process without holds and a process that cannot reach etcd both exit on their own',
  { timeout: 2 * guardMs },
  async () => {
    await using proxy = await Proxy.start(cluster.endpoints[0]!);
    const options = { endpoints: [proxy.endpoint], namespace: randomUUID(), sessionTtlMs: 3_000 };
    await using idle = await Client.connect(options);
    await using cutOff = await Client.connect(options);
    await cutOff.acquire('held');
    idle.signal('SIGTERM');
    expect(await idle.ended).toMatchObject({ code: 0 });
    await proxy.set('silent');
    const terminatedAt = performance.now();
    cutOff.signal('SIGTERM');
    expect(await cutOff.ended).toMatchObject({ code: 0 });
    figure('end of a process that could not reach etcd, TTL 3000 ms', performance.now() - terminatedAt);
    expect(cutOff.errors).toBe('');
  },
);
