import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdtempDisposableSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect, it } from 'vitest';
import { type Conclave, connect, prefix, toText } from '../../../src/index.js';
import { root } from '../program.js';
import { fixtures, recordedSince } from './stored.js';

/** What the released server contained, as printed by dev-data.js in the fixtures. */
interface Contents {
  readonly cluster: string;
  readonly revision: number;
  readonly compacted: number;
  readonly lease: string;
  readonly keys: readonly object[];
}

// The first release has no dev server.
it.each(recordedSince('eed2243'))('conclave dev resumes from the --data file of %s', async (commit) => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'conclave-released-'));
  const file = join(folder.path, 'dev.etcd');
  copyFileSync(join(fixtures, `dev-${commit}.etcd`), file);

  const before = JSON.parse(readFileSync(join(fixtures, `dev-${commit}.json`), 'utf8')) as Contents;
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

  await withDevServer(file, async (client) => {
    const { store } = client;
    const { kvs, header } = await store.get(prefix(''));
    expect(
      kvs.map(({ key, value, createRevision, modRevision, version, lease }) => ({
        key: toText(key),
        base64: Buffer.from(value).toString('base64'),
        created: Number(createRevision),
        modified: Number(modRevision),
        version: Number(version),
        lease: String(lease),
      })),
    ).toEqual(before.keys);
    expect(String(header.clusterId)).toBe(before.cluster);
    expect(header.revision).toBeGreaterThanOrEqual(before.revision);
    const compacted = BigInt(before.compacted);
    const historical = await store.get('k/text', { revision: compacted });
    expect(historical.kvs.map(({ value }) => toText(value))).toEqual(['first']);
    await expect(store.get('k/text', { revision: compacted - 1n })).rejects.toMatchObject({
      code: 'COMPACTED',
    });
    await store.lease.revoke(BigInt(before.lease));
    const delivery = await client.queue('mails').receive();
    await delivery.ack(delivery.value);
  });

  await withDevServer(file, async (client) => {
    const { kvs } = await client.store.get(prefix('k/'));
    expect(kvs.map(({ key }) => toText(key))).toEqual(['k/bytes', 'k/text']);
    expect(await client.queue('mails').get('welcome')).toEqual({ state: 'completed', result: 'hello' });
  });
});

/** Runs `conclave dev` and a client, then kills the server. */
async function withDevServer<T>(file: string, use: (client: Conclave) => Promise<T>): Promise<T> {
  const args = [join(root, 'dist/cli/main.js'), 'dev', '--port', '0', '--data', file, '--json'];
  const server = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  const exited = once(server, 'exit');
  try {
    for await (const line of createInterface(server.stdout)) {
      const { address } = JSON.parse(line) as { address: string };
      await using client = await connect({ endpoints: [address], sessionTtlMs: 60_000 });
      return await use(client);
    }
    throw new Error('conclave dev exited without printing its address');
  } finally {
    server.kill('SIGKILL');
    await exited;
  }
}
