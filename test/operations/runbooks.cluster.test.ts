import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { type Conclave, connect, put } from '../../src/index.js';
import { root, run } from '../project/program.js';
import { conclave as program } from '../cli/conclave-program.js';
import { outcome } from '../lock/observe.js';
import { Cluster } from '../support/rig/cluster.js';
import { pollOptions } from '../support/rig/timeouts.js';
import { documentedSnippet, documentedTable } from './document.js';

/** The flags that docs/operations/etcd-setup.md recommends. */
const flags = documentedSnippet('flags')
  .code.split(/\s+/)
  .filter((word) => word.startsWith('--'));
let cluster: Cluster;
let conclave: Conclave;

beforeAll(async () => {
  cluster = await Cluster.start({ flags });
  conclave = await connect({ endpoints: cluster.endpoints, sessionTtlMs: 60_000 });
});
afterAll(async () => {
  await conclave.close();
  await cluster.dispose();
});

// etcd-setup.md: etcd-setup
it('etcd starts and serves requests with the recommended flags', async () => {
  expect(flags).toHaveLength(3);
  await conclave.mutex('m').run((hold) => expect(hold.isHeld()).toBe(true));
});

// etcd-setup.md: etcd-setup
it('the doctor finds no problems in an etcd with the recommended flags', async () => {
  const { status, stdout } = await program(['doctor', '--ttl', '15s'], {
    CONCLAVE_ENDPOINTS: cluster.endpoints.join(','),
  });
  expect({ status, problems: stdout.match(/^problem.*/gm) }).toEqual({ status: 0, problems: null });
});

// etcd-setup.md: etcd-setup
it('a holder, a waiter and a queue keep working through a compaction and a defragmentation', async () => {
  const other = await connect({ endpoints: cluster.endpoints, sessionTtlMs: 60_000 });
  try {
    const hold = await conclave.mutex('busy').acquire();
    const waiting = other.mutex('busy').acquire();
    const receiving = other.queue('q').receive();
    await vi.waitFor(
      async () => expect((await conclave.mutex('busy').inspect()).waiters).toHaveLength(1),
      pollOptions,
    );
    await vi.waitFor(async () => expect((await conclave.queue('q').inspect()).workers).toBe(1), pollOptions);

    const { header } = await conclave.store.get('any');
    await cluster.etcdctl('compact', String(header.revision));
    await cluster.etcdctl('defrag');

    expect(hold.isHeld()).toBe(true);
    await hold.release();
    await (await waiting).release();
    await conclave.queue('q').enqueue('x');
    await (await receiving).ack();
  } finally {
    await other.close();
  }
});

// limits.md: limits
it('a request that is too large for etcd fails with INVALID_REQUEST and has no effect', async () => {
  const put = outcome(conclave.store.put('large', 'x'.repeat(1.5 * 1024 * 1024)));
  expect(await put).toMatchObject({ code: 'INVALID_REQUEST' });
  expect((await conclave.store.get('large')).kvs).toEqual([]);
  await conclave.store.put('large', 'x'.repeat(1_500_000));
});

// runbooks.md: runbooks
it('over quota, calls fail as the runbook states, and its commands free the space on every member', async () => {
  const quotaBytes = 2_000_000;
  // Small batches make the compaction outlast a command, as on a large database. The second member finishes last.
  const enter = [100, 20, 100].map((keys) => ['env', `ETCD_EXPERIMENTAL_COMPACTION_BATCH_LIMIT=${keys}`]);
  await using full = await Cluster.start({
    members: 3,
    enter,
    flags: [`--quota-backend-bytes=${quotaBytes}`],
  });
  const { endpoints } = full;
  await using client = await connect({ endpoints, sessionTtlMs: 60_000 });
  await using withoutSession = await connect({ endpoints });
  const hold = await client.mutex('held').acquire();
  await fillWithHistory(client);

  const [ofLock, ofWrite, ofSession] = documentedTable('quota-error-table').map(([, error = '']) => ({
    name: /\w+Error/.exec(error)?.[0],
  }));
  const calls = [
    client.mutex('other').tryAcquire(),
    client.queue('q').enqueue('x'),
    hold.commit([put('key', 'x')]),
    withoutSession.mutex('other').tryAcquire(),
  ];
  expect(await Promise.all(calls.map((call) => outcome(call)))).toMatchObject([
    ofLock,
    ofWrite,
    ofWrite,
    ofSession,
  ]);

  const env = { ETCDCTL_ENDPOINTS: endpoints.join(',') };
  const { code } = documentedSnippet('commands: over quota');
  const printed = await run('bash', ['-euo', 'pipefail', '-c', code], { cwd: root, env });

  expect(printed).toContain('alarm:NOSPACE');
  const sizes = [...printed.matchAll(/"dbSize\w*":(\d+)/g)].map(([, bytes]) => Number(bytes));
  expect(sizes).toHaveLength(6);
  expect(Math.max(...sizes)).toBeLessThan(quotaBytes / 10);
  expect(await full.etcdctl('alarm', 'list')).toBe('');
  expect(hold.isHeld()).toBe(true);
  await client.mutex('other').run(() => {});
  await hold.release();
});

/** Overwrites a few small keys until etcd raises its alarm. */
async function fillWithHistory({ store }: Conclave): Promise<void> {
  const then = Array.from({ length: 20 }, (_, i) => put(`history/${i}`, 'x'.repeat(500)));
  while ((await store.maintenance.alarms()).alarms.length === 0) await outcome(store.txn({ then }));
}
