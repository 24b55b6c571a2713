import { hash } from 'node:crypto';
import { readFile, stat } from 'node:fs/promises';
import { afterEach, expect, it, vi } from 'vitest';
import { get, prefix, put, remove, txn } from '../../../src/store/model/operations.js';
import type { Engine } from '../../../src/transport/memory/engine.js';
import { readData } from '../../../src/dev-server/data/read-data.js';
import { Files } from './files.js';

afterEach(() => void vi.restoreAllMocks());

/** Unlike `stateOf`, creates no long string. */
const pairsIn = (engine: Engine): string[] =>
  engine.execute('get', get(prefix(''))).kvs.map(({ key, value, modRevision }) => {
    return `${hash('sha1', key)} ${hash('sha1', value)} ${modRevision}`;
  });

it('keeps the file small when a large value is overwritten', async () => {
  await using files = await Files.create();
  const { engine, flushed } = await files.open(files.path, { maxHistoryBytes: 500_000 });
  for (let i = 0; i < 50; i++) {
    engine.execute('put', put('catalog', 'x'.repeat(100_000)));
    await flushed();
  }
  expect((await stat(files.path)).size).toBeLessThan(1_500_000);
});

it('reads a file no further ahead than the line that it replays', async () => {
  await using files = await Files.create();
  const { engine, flushed } = await files.open();
  for (let i = 0; i < 10; i++) {
    engine.execute('put', put('catalog', 'x'.repeat(1_000)));
    await flushed();
  }
  const content = await readFile(files.path);
  let readBytes = 0;
  function* chunks(): Generator<Buffer> {
    for (let at = 0; at < content.length; at += 100) {
      readBytes = at + 100;
      yield content.subarray(at, readBytes);
    }
  }

  const { past, end } = readData(chunks, files.path);

  const bytesAhead = Array.from(past, () => readBytes - end().size);
  expect(bytesAhead).toHaveLength(11);
  expect(Math.max(...bytesAhead)).toBeLessThan(100);
});

it('writes, rewrites and opens a revision that is too long for a string', async () => {
  // A string has at most 512 MiB. This test lowers that limit, and JSON needs six characters for a zero.
  const limit = (json: string): string => {
    if (json.length > 17_000_000) throw new RangeError('Invalid string length');
    return json;
  };
  const { parse, stringify } = JSON;
  vi.spyOn(JSON, 'stringify').mockImplementation((value) => limit(stringify(value)));
  vi.spyOn(JSON, 'parse').mockImplementation((json) => parse(limit(json)) as unknown);
  await using files = await Files.create();
  const { engine, close } = await files.open();
  const keys = ['"],["', '\\', '\\"]}', '[{é\n'];
  engine.execute('put', put('deleted', ''));
  for (const key of keys) engine.execute('put', put(key, new Uint8Array(750_000)));
  const touches = keys.map((key) => put(key, '', { ignoreValue: true }));
  engine.execute('txn', txn({ then: [...touches, remove('deleted')] }));
  engine.execute('compact', { revision: 7n, physical: false });
  const pairs = pairsIn(engine);
  await close();

  const reopened = (await files.open()).engine;

  expect(pairsIn(reopened)).toEqual(pairs);
  expect(reopened.compactedRevision).toBe(7n);
});
