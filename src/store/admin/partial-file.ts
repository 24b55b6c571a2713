import { type FileHandle, link, open, rename, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { AlreadyExistsError } from '../../base/errors.js';
import { syncFolder } from '../../base/sync-folder.js';
import { errorCode } from '../../base/thrown.js';

/** The error codes of file systems that do not support hard links. */
const noLinks: readonly unknown[] = ['EPERM', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS', 'EINVAL'];

/** A file that appears at its final path only when it is complete. Call either `finish` or `discard`. */
export class PartialFile {
  readonly #path: string;
  readonly #partialPath: string;
  readonly #file: FileHandle;

  /** @param id distinguishes this file from concurrent writes to the same path */
  static async create(path: string, id: bigint): Promise<PartialFile> {
    const partialPath = `${path}.${id.toString(16)}.part`;
    return new PartialFile(path, partialPath, await open(partialPath, 'wx', 0o600));
  }

  private constructor(path: string, partialPath: string, file: FileHandle) {
    this.#path = path;
    this.#partialPath = partialPath;
    this.#file = file;
  }

  /** Appends bytes. Await each write before starting the next, or the chunks accumulate in memory. */
  async write(bytes: Uint8Array): Promise<void> {
    await this.#file.writeFile(bytes); // continues at the current file position
  }

  /**
   * Flushes the file to disk and moves it to its final path.
   *
   * @throws AlreadyExistsError if the path exists and `mayOverwrite` is false
   */
  async finish(mayOverwrite: boolean): Promise<void> {
    await this.#file.sync();
    await this.#file.close();
    if (mayOverwrite) await rename(this.#partialPath, this.#path);
    else await this.#moveToFreeName();
    await syncFolder(dirname(this.#path)).catch(() => {}); // some file systems cannot, and the file is complete
  }

  /** Deletes the file. Never rejects, so that it cannot mask the error that caused the discard. */
  async discard(): Promise<void> {
    await this.#file.close().catch(() => {});
    await rm(this.#partialPath, { force: true }).catch(() => {});
  }

  /**
   * Moves the file with a hard link, because a rename would overwrite a file that was created in the
   * meantime.
   */
  async #moveToFreeName(): Promise<void> {
    try {
      await link(this.#partialPath, this.#path);
      await rm(this.#partialPath);
    } catch (error) {
      const code = errorCode(error);
      if (code === 'EEXIST') throw alreadyExists(this.#path, error);
      if (!noLinks.includes(code)) throw error;
      await rename(this.#partialPath, this.#path);
    }
  }
}

export function alreadyExists(path: string, cause?: unknown): AlreadyExistsError {
  return new AlreadyExistsError(`the file ${path} already exists`, { cause });
}
