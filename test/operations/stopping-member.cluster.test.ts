import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { connect as connectHttp2 } from 'node:http2';
import { setTimeout as sleep } from 'node:timers/promises';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { type Conclave, connect, type ConnectOptions, type Hold } from '../../src/index.js';
import { eventually } from '../support/eventually.js';
import { Certificates } from '../support/rig/certificates.js';
import { Cluster } from '../support/rig/cluster.js';
import { nameOf, skipWithout } from '../support/rig/etcd-version.js';
import { Proxy } from '../support/rig/proxy.js';

/** How long etcd waits for open streams. A member that exits earlier was left by all of its clients. */
const etcdWaitsMs = 7_000;

interface Setup {
  readonly hasTls?: boolean;
  readonly options?: ConnectOptions;
}

/** All of these run on etcd 3.6, and the first two on every version. */
const setups: Record<string, Setup> = {
  'a direct connection': {},
  TLS: { hasTls: true },
  'a password': { options: { username: 'root', password: 'secret' } },
  'the keep-alive thread': { options: { keepAlive: 'thread' } },
};

/** Acquires a lock, and waits for the first renewal, which opens the keep-alive stream. */
async function holdWithStreams(app: Conclave): Promise<Hold> {
  const renewed = new Promise((resolve) => {
    subscribe('conclave:keep-alive', resolve);
    onTestFinished(() => void unsubscribe('conclave:keep-alive', resolve));
  });
  const hold = await app.mutex('m').acquire();
  await renewed;
  return hold;
}

describe.each(['installed', '3.5', '3.6', '3.7'] as const)('a single member', (version) => {
  beforeEach(skipWithout(version));

  // guarantees.md: etcd-restart
  it.each(Object.entries(setups).slice(0, version === '3.6' ? undefined : 2))(
    `of ${nameOf(version)} restarts without waiting for a client with %s`,
    async (_, { hasTls, options }) => {
      await using certificates = hasTls ? await Certificates.create() : undefined;
      await using etcd = await Cluster.start({
        version,
        ...(certificates && { certificates }),
        ...(options?.username !== undefined && { rootPassword: 'secret' }),
      });
      await using app = await connect({
        endpoints: etcd.endpoints,
        ...(certificates && { tls: { ca: certificates.authority.cert } }),
        ...options,
      });
      const hold = await holdWithStreams(app);

      const signaledAt = performance.now();
      await etcd.end(0);
      expect(performance.now() - signaledAt).toBeLessThan(etcdWaitsMs);
      const [{ created }] = await Promise.all([app.queue('q').enqueue('job'), etcd.restart(0)]);

      expect(created).toBe(true);
      await eventually(() => expect(hold.isHeld()).toBe(true));
    },
  );
});

describe('behind a TCP proxy, which accepts connections for a stopping member,', () => {
  beforeEach(skipWithout('3.6'));

  // guarantees.md: etcd-restart
  it('a holder keeps renewing until the member exits, and a call with a longer dialTimeoutMs waits', async () => {
    await using etcd = await Cluster.start({ version: '3.6' });
    await using relay = await Proxy.start(etcd.endpoints[0]!);
    // Without renewals, this session would be lost after 6.4 s.
    await using app = await connect({
      endpoints: relay.endpoint,
      sessionTtlMs: 8_000,
      dialTimeoutMs: 15_000,
    });
    const hold = await holdWithStreams(app);

    const restarting = etcd.restartGracefully(0);
    await eventually(() => expect(relay.accepted).toBeGreaterThan(1));
    const [{ created }] = await Promise.all([app.queue('q').enqueue('job'), restarting]);

    expect(created).toBe(true);
    await eventually(() => expect(hold.isHeld()).toBe(true));
  });
});

describe('while another client delays the exit of a single member,', () => {
  beforeEach(skipWithout('3.6'));

  // guarantees.md: etcd-restart
  it('a holder keeps its lock, even if its next renewal was almost due', async () => {
    await using etcd = await Cluster.start({ version: '3.6' });
    const other = connectHttp2(etcd.endpoints[0]!).on('error', () => {});
    onTestFinished(() => other.destroy());
    const headers = {
      ':method': 'POST',
      ':path': '/etcdserverpb.Watch/Watch',
      'content-type': 'application/grpc',
    };
    other.request(headers).on('error', () => {});
    await using app = await connect(etcd.endpoints[0]!);
    const hold = await holdWithStreams(app);
    await sleep(4_800); // of the 5 s between renewals

    const exitMs = await etcd.restartGracefully(0);

    expect(exitMs).toBeGreaterThanOrEqual(etcdWaitsMs);
    await eventually(() => expect(hold.isHeld()).toBe(true));
  });
});
