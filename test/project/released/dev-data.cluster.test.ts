import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect, it, onTestFinished } from 'vitest';
import { type Conclave, prefix, toText } from '../../../src/index.js';
import { eventually } from '../../support/eventually.js';
import { current, type Package, releasesSince } from './released.js';

const bytes = Uint8Array.from({ length: 256 }, (_, index) => index);

it.each(releasesSince('eed2243'))('conclave dev resumes from the --data file of %s', async (_, release) => {
  const folder = mkdtempSync(join(tmpdir(), 'conclave-released-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, 'dev.etcd');

  const before = await withDevServer(release, file, async (client) => {
    const { store } = client;
    await store.put('k/bytes', bytes);
    const { header } = await store.put('k/text', 'first');
    await store.compact(header.revision);
    // Once the file reaches 1 MiB, it is rewritten without its compacted history.
    await store.put('filler', 'x'.repeat(1_100_000));
    await eventually(() => expect(readFileSync(file, 'utf8').includes('{"pair":')).toBe(true));
    const compacted = (await store.remove('filler')).header.revision;
    await store.compact(compacted);
    await store.put('k/text', 'second');
    const [kept, revoked] = [
      await store.lease.grant({ ttlSeconds: 600 }),
      await store.lease.grant({ ttlSeconds: 600 }),
    ];
    await store.put('k/leased', 'x', { lease: kept.id });
    await store.put('k/revoked', 'x', { lease: revoked.id });
    await store.lease.revoke(revoked.id);
    await client.queue('mails').enqueue('hello', { id: 'welcome' });
    return { compacted, lease: kept.id, ...(await store.get(prefix('k/'))) };
  });
  const kinds = new Set(readFileSync(file, 'utf8').match(/(?<=[[,]\{")\w+/g));
  expect([...kinds].sort()).toEqual([
    'base',
    'compaction',
    'grant',
    'pair',
    'revision',
    'revocation',
    'term',
  ]);

  await withDevServer(current, file, async (client) => {
    const { store } = client;
    const { kvs, header } = await store.get(prefix('k/'));
    expect(kvs).toEqual(before.kvs);
    expect(header.clusterId).toBe(before.header.clusterId);
    expect(header.revision).toBeGreaterThanOrEqual(before.header.revision);
    const historical = await store.get('k/text', { revision: before.compacted });
    expect(historical.kvs.map(({ value }) => toText(value))).toEqual(['first']);
    await expect(store.get('k/text', { revision: before.compacted - 1n })).rejects.toMatchObject({
      code: 'COMPACTED',
    });
    await store.lease.revoke(before.lease);
    const delivery = await client.queue('mails').receive();
    await delivery.ack(delivery.value);
  });

  await withDevServer(current, file, async (client) => {
    const { kvs } = await client.store.get(prefix('k/'));
    expect(kvs.map(({ key }) => toText(key))).toEqual(['k/bytes', 'k/text']);
    expect(await client.queue('mails').get('welcome')).toEqual({ state: 'completed', result: 'hello' });
  });
});

/** Runs `conclave dev` and a client of the same version, then kills the server. */
async function withDevServer<T>(
  library: Package,
  file: string,
  use: (client: Conclave) => Promise<T>,
): Promise<T> {
  const args = [join(library.folder, 'dist/cli/main.js'), 'dev', '--port', '0', '--data', file, '--json'];
  const server = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  const exited = once(server, 'exit');
  try {
    for await (const line of createInterface(server.stdout)) {
      const { address } = JSON.parse(line) as { address: string };
      await using client = await library
        .load('conclave')
        .connect({ endpoints: [address], sessionTtlMs: 60_000 });
      return await use(client);
    }
    throw new Error('conclave dev exited without printing its address');
  } finally {
    server.kill('SIGKILL');
    await exited;
  }
}
