import { existsSync } from 'node:fs';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, it } from 'vitest';
import { addressText } from '../../src/base/addresses.js';
import { connect } from '../../src/index.js';
import { devServer } from '../../src/testing/index.js';

it('accepts a URL for an endpoint and for a data file', async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'conclave-url-'));
  const data = pathToFileURL(join(folder.path, 'my data'));
  await using server = await devServer({ data });
  const url = new URL(server.address);

  for (const target of [url, { endpoints: url }, { endpoints: [url], keepAlive: 'thread' as const }]) {
    await using conclave = await connect(target);
    expect(conclave.store.endpoints).toEqual([server.address]);
  }
  expect(existsSync(data)).toBe(true);
});

it.each([
  ['https://etcd.test:443', 'https://etcd.test:443'],
  ['http://[::1]:2379/', 'http://[::1]:2379'],
  ['unix:///run/my etcd.sock', 'unix:///run/my etcd.sock'],
  ['memory:shared', 'memory:shared'],
])('reads the URL %s as %s', (url, address) => {
  expect(addressText(new URL(url))).toBe(address);
});

it('rejects a URL with credentials, and does not print them', async () => {
  const error = await connect(new URL('http://ann:secret@127.0.0.1:1')).catch((error: unknown) => error);

  expect(error).toBeInstanceOf(TypeError);
  expect(String(error)).not.toContain('secret');
});
