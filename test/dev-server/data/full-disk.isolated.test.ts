import * as fs from 'node:fs';
import { readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { UnavailableError } from '../../../src/base/errors.js';
import { put, remove } from '../../../src/store/model/operations.js';
import { rejectionOf } from '../../transport/memory/support.js';
import { errorMatching } from '../../support/error-matching.js';
import { Files, stateOf } from './files.js';

vi.mock('node:fs', async (importOriginal) => {
  const original = await importOriginal<typeof fs>();
  return { ...original, writeSync: vi.fn(original.writeSync), renameSync: vi.fn(original.renameSync) };
});
// The real lock is a socket.
vi.mock('../../../src/dev-server/data/file-lock.js', () => ({
  lockFile: async () => ({ close: (done?: () => void) => done?.() }),
}));
const original = await vi.importActual<typeof fs>('node:fs');
const writeSync = vi.mocked(fs.writeSync);

afterEach(() => void writeSync.mockImplementation(original.writeSync));

/** Makes every later write store five bytes and then fail. */
function fillDisk(): void {
  let isPart = false;
  writeSync.mockImplementation(((file: number, bytes: Buffer, from: number, _: number, position: number) => {
    isPart = !isPart;
    if (isPart) return original.writeSync(file, bytes, from, 5, position);
    throw Object.assign(new Error('ENOSPC: no space left on device, write'), { code: 'ENOSPC' });
  }) as typeof fs.writeSync);
}

describe('a full disk', () => {
  it('fails the flush with ENOSPC and rejects further puts, until space is available again', async () => {
    await using files = await Files.create();
    const { engine, flushed, close } = await files.open();
    engine.execute('put', put('a', '1'));
    await flushed();
    const before = stateOf(engine);

    fillDisk();
    engine.execute('put', put('b', '1'));
    await expect(flushed()).rejects.toThrow(/dev.data.*ENOSPC/);
    expect(rejectionOf(() => engine.execute('put', put('c', '1')))).toContain('database space exceeded');
    engine.execute('remove', remove('a'));
    await expect(flushed()).rejects.toThrow('no space left');
    await expect(files.open(`${files.path}2`)).rejects.toThrow(
      errorMatching(UnavailableError, /dev.data2.*ENOSPC/),
    );
    const afterKill = await readFile(files.path);

    writeSync.mockImplementation(original.writeSync);
    await writeFile(`${files.path}3`, afterKill);
    expect(stateOf((await files.open(`${files.path}3`)).engine)).toBe(before);
    await flushed();
    engine.execute('put', put('c', '1'));
    await close();
    expect(stateOf((await files.open()).engine)).toBe(stateOf(engine));
  });
});

describe('a file that is mostly history', () => {
  const value = 'x'.repeat(20_000);

  it('is rewritten and keeps all acknowledged writes', async () => {
    await using files = await Files.create();
    const { engine, flushed } = await files.open(files.path, { keptRevisions: 10 });
    let largest = 0;
    for (let i = 0; i < 400; i++) {
      engine.execute('put', put('a', `${i}${value}`));
      if (i % 10 === 0) await flushed();
      await readdir(files.folder); // lets a rewrite proceed between the puts
      // On Windows, an asynchronous `stat` could hold the file open when the rewrite replaces it.
      largest = Math.max(largest, fs.statSync(files.path).size);
    }
    await flushed();
    expect(largest).toBeLessThan(5_000_000); // 8 MB was written; up to 110 revisions are kept
    expect(await readdir(files.folder)).toEqual(['dev.data']);

    await using copy = await Files.create();
    await writeFile(copy.path, await readFile(files.path));
    await writeFile(`${copy.path}.rewriting`, 'by a process that was killed');
    expect(stateOf((await copy.open(copy.path, { keptRevisions: 10 })).engine)).toBe(stateOf(engine));
    expect(await readdir(copy.folder)).toEqual(['dev.data']);
  });

  it('does not grow across restarts', async () => {
    await using files = await Files.create();
    for (let start = 0; start < 5; start++) {
      const { engine, close } = await files.open(files.path, { keptRevisions: 10 });
      for (let i = 0; i < 100; i++) engine.execute('put', put('a', `${i}${value}`));
      await close();
      expect((await stat(files.path)).size).toBeLessThan(5_000_000);
    }
  });

  it('stays in use if it cannot be replaced', async () => {
    vi.mocked(fs.renameSync).mockImplementation(() => {
      throw new Error('EBUSY: resource busy or locked');
    });
    await using files = await Files.create();
    const { engine, flushed, close } = await files.open(files.path, { keptRevisions: 10 });
    for (let i = 0; i < 100; i++) engine.execute('put', put('a', `${i}${value}`));
    await flushed();
    expect(fs.renameSync).toHaveBeenCalled();
    expect(await readdir(files.folder)).toEqual(['dev.data']);
    engine.execute('put', put('b', '1'));
    await close();
    expect(stateOf((await files.open(files.path, { keptRevisions: 10 })).engine)).toBe(stateOf(engine));
  });
});
