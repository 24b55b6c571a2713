import { mkdtempDisposableSync, readdirSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { syncFolder } from '../../../src/base/sync-folder.js';
import { PartialFile } from '../../../src/store/admin/partial-file.js';

vi.mock('../../../src/base/sync-folder.js');

it.each([true, false])(
  'a snapshot is saved if its folder cannot be synced, with overwrite: %s',
  async (overwrite) => {
    vi.mocked(syncFolder).mockRejectedValue(new Error('EINVAL: invalid argument, fsync'));
    using folder = mkdtempDisposableSync(join(tmpdir(), 'conclave-snapshot-'));
    const path = join(folder.path, 'backup.db');
    const file = await PartialFile.create(path, 1n);
    await file.write(Buffer.from('data'));

    await file.finish(overwrite);

    expect(syncFolder).toHaveBeenLastCalledWith(folder.path);
    expect([readdirSync(folder.path), readFileSync(path, 'utf8')]).toEqual([['backup.db'], 'data']);
  },
);
