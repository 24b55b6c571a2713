import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { type Conclave, connect, type ConnectOptions, toText } from '../../../src/index.js';
import { Certificates } from '../../support/rig/certificates.js';
import { programOf } from '../../support/rig/etcd-version.js';
import { Member } from '../../support/rig/member.js';
import { pollOptions } from '../../support/rig/timeouts.js';
import { reservePorts } from '../../support/rig/ports.js';

let directory: string;
let certificates: Certificates;
const members: Member[] = [];

/** Starts an etcd that listens on `address`, a socket file in `directory`. */
async function start(address: string, flags: readonly string[] = []): Promise<void> {
  const [port = 0] = await reservePorts(1);
  const peer = `http://127.0.0.1:${port}`;
  const enter = ['sh', '-c', 'cd "$0" && exec "$@"', directory];
  const urls = [
    `--listen-client-urls=${address}`,
    `--advertise-client-urls=${address}`,
    `--listen-peer-urls=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
    `--initial-cluster=default=${peer}`,
  ];
  const member = new Member(
    programOf('installed'),
    join(directory, `data-${members.length}`),
    [...urls, '--unsafe-no-fsync', '--logger=zap', '--log-level=error', ...flags],
    enter,
  );
  members.push(member);
  member.start();
}

beforeAll(async () => {
  certificates = await Certificates.create();
  directory = mkdtempSync(join(tmpdir(), 'conclave-socket-'));
  const { certFile, keyFile } = certificates.server;
  await start('unix://plain:0');
  await start('unixs://safe:0', [`--cert-file=${certFile}`, `--key-file=${keyFile}`]);
});
afterAll(async () => {
  await Promise.all(members.map((member) => member.kill()));
  await certificates[Symbol.asyncDispose]();
  rmSync(directory, { recursive: true, force: true });
});

/** Connects as soon as etcd has started. */
async function connected(options: ConnectOptions): Promise<Conclave> {
  return vi.waitFor(() => connect(options), pollOptions);
}

describe('etcd on a unix socket', () => {
  it.each([
    ['by its absolute path', () => ({ endpoints: [`unix://${directory}/plain:0`] })],
    ['by a relative path', () => ({ endpoints: [`unix:${relative(process.cwd(), directory)}/plain:0`] })],
    [
      'with TLS',
      () => ({ endpoints: [`unixs://${directory}/safe:0`], tls: { ca: certificates.authority.cert } }),
    ],
  ])('serves locks, watches and administration: %s', async (_, options) => {
    await using first = await connected({ ...options(), sessionTtlMs: 60_000 });
    await using second = await connect({ ...options(), sessionTtlMs: 60_000 });

    const hold = await first.mutex('m').acquire();
    const next = second.mutex('m').acquire();
    const { id } = await first.store.lease.grant({ ttlSeconds: 60 });
    expect(await first.store.lease.keepAliveOnce(id)).toMatchObject({ ttlSeconds: 60 });
    await hold.release();
    expect((await next).fencingToken).toBeGreaterThan(hold.fencingToken);

    const { header } = await first.store.put('k', 'v');
    for await (const notice of second.store.watch('k', { startRevision: header.revision })) {
      if (notice.kind !== 'events') continue;
      expect(notice.events.map(({ kv }) => toText(kv.value))).toEqual(['v']);
      break;
    }
    expect((await first.store.cluster.list()).members).toHaveLength(1);
  });
});
