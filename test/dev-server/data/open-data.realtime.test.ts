import { appendFile, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { ConflictError, UnavailableError } from '../../../src/base/errors.js';
import { systemRuntime } from '../../../src/base/runtime.js';
import { openData } from '../../../src/dev-server/data/open-data.js';
import { toText } from '../../../src/base/bytes.js';
import { get, prefix, put } from '../../../src/store/model/operations.js';
import { errorMatching } from '../../support/error-matching.js';
import { Files } from './files.js';

describe('a file-backed engine', () => {
  it('restores keys, revisions, leases and the cluster id, and starts a new raft term', async () => {
    await using files = await Files.create();
    const first = await files.open();
    first.engine.execute('leaseGrant', { id: 77n, ttlSeconds: 60 });
    first.engine.execute('put', put('a', 'é\n\0', { lease: 77n }));
    const { header } = first.engine.execute('put', put('b', '1'));
    first.engine.execute('put', put('b', '2'));
    await first.close();

    const { engine } = await files.open();
    const response = engine.execute('get', get(prefix('')));

    expect(response.kvs.map(({ value }) => toText(value))).toEqual(['é\n\0', '2']);
    expect(response.kvs[1]).toMatchObject({ createRevision: header.revision, version: 2n });
    expect(response.header).toEqual({ ...header, revision: 4n, raftTerm: header.raftTerm + 1n });
    expect(engine.execute('leaseTimeToLive', { id: 77n, keys: true })).toMatchObject({ ttlSeconds: 60 });
    expect(engine.expireLease(77n)).toBe(true);
    expect(engine.execute('get', get('a')).count).toBe(0);
  });

  it('has a different cluster id for each file', async () => {
    await using files = await Files.create();
    const ids = [];
    for (const name of ['a', 'b']) {
      const { engine } = await openData(join(files.folder, name), { runtime: systemRuntime });
      ids.push(engine.execute('status', {}).header.clusterId);
    }
    expect(ids[0]).not.toBe(ids[1]);
  });

  it('cannot be opened twice concurrently, even through a symlink', async () => {
    await using files = await Files.create();
    const first = await files.open();
    await symlink(files.path, join(files.folder, 'link'));
    await expect(files.open()).rejects.toThrow(errorMatching(UnavailableError, files.path));
    await expect(files.open(join(files.folder, 'link'))).rejects.toMatchObject({
      code: 'UNAVAILABLE',
      cause: { code: 'EADDRINUSE' },
    });
    await first.close();
    await files.open();
  });
});

describe('openData rejects and does not modify', () => {
  it.each([
    ['a file in another format', '{"name":"shop"}\n', 'dev.data'],
    ['a binary file', '\0\0\0\0', 'dev.data'],
    ['a file from a newer version', '{"conclave":"data","v":2,"new":1}\n', /dev.data.*version/],
  ])('%s', async (_, content, message) => {
    await using files = await Files.create();
    await writeFile(files.path, content);
    await expect(files.open()).rejects.toThrow(errorMatching(ConflictError, message));
    expect(await readFile(files.path, 'utf8')).toBe(content);
  });

  it('a directory, a device, or a path in a missing directory', async () => {
    await using files = await Files.create();
    await expect(files.open(files.folder)).rejects.toMatchObject({ code: 'CONFLICT' });
    await expect(files.open('/dev/null')).rejects.toMatchObject({ code: 'CONFLICT' });
    await expect(files.open(join(files.folder, 'none', 'dev.data'))).rejects.toThrow(
      errorMatching(UnavailableError, 'ENOENT'),
    );
  });
});

it('detects that another process changed its file, and stops writing', async () => {
  await using files = await Files.create();
  const { engine, flushed } = await files.open();
  await appendFile(files.path, 'x');
  const changed = await readFile(files.path);
  engine.execute('put', put('a', '1'));
  await expect(flushed()).rejects.toMatchObject({ cause: { code: 'CONFLICT' } });
  expect(await readFile(files.path)).toEqual(changed);
});
