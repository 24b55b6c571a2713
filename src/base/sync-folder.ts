import { open } from 'node:fs/promises';

/**
 * Syncs a directory, which makes the creation or renaming of a file in it durable. Windows cannot open a
 * directory and does not need this.
 */
export async function syncFolder(path: string): Promise<void> {
  if (process.platform === 'win32') return;
  await using folder = await open(path, 'r');
  await folder.sync();
}
