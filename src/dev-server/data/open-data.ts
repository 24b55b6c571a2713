import { closeSync, openSync, rmSync, truncateSync } from 'node:fs';
import { open, realpath, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { ConflictError, isConclaveError, UnavailableError } from '../../base/errors.js';
import { syncFolder } from '../../base/sync-folder.js';
import { errorMessage } from '../../base/thrown.js';
import { Engine, type EngineOptions } from '../../transport/memory/engine.js';
import { TransportError } from '../../store/transport.js';
import { DataFile, rewritingPath } from './data-file.js';
import { lockFile } from './file-lock.js';
import { chunksOf, readData } from './read-data.js';

/** An engine whose state is persisted in a file. */
export interface Data {
  readonly engine: Engine;
  /**
   * Resolves when all changes made in the engine so far are on disk. No response that reflects them,
   * including a read, may be sent earlier. The call is nearly free if nothing is pending.
   *
   * @throws TransportError, which should be sent instead of the response. The next call retries the write
   */
  readonly flushed: () => Promise<void>;
  /** Closes the engine, writes the remaining entries and unlocks the file. */
  readonly close: () => Promise<void>;
}

/**
 * Opens the data stored in a file, or starts empty if the file is missing or empty.
 *
 * Guarantees: if the process is killed at any point, every change that `flushed` confirmed is preserved.
 * Reopening acts like a leader change: the Raft term increases, and every lease gets its full TTL.
 *
 * @throws ConflictError if the file is corrupt or is not a data file; UnavailableError if it is inaccessible
 *   or in use. The file is then left unchanged
 */
export async function openData(
  path: string,
  options: Omit<EngineOptions, 'clusterId' | 'past' | 'journal'>,
): Promise<Data> {
  try {
    const file = await ensureFile(path);
    const lock = await lockFile(file);
    const unlock = (): Promise<void> => new Promise((resolve) => lock.close(() => resolve()));
    const { engine, dataFile } = await load(file, options).catch(async (error: unknown) => {
      await unlock();
      throw error;
    });
    return {
      engine,
      flushed: () => dataFile.flushed(),
      close: async () => {
        engine.close();
        await dataFile.close().finally(unlock);
      },
    };
  } catch (error) {
    if (isConclaveError(error)) throw error;
    const reason = error instanceof TransportError ? error.cause : error;
    const why = errorMessage(reason);
    throw new UnavailableError(`cannot use ${path} as a data file: ${why}`, { cause: error });
  }
}

/**
 * Creates an empty file if none exists.
 *
 * @returns the real path, so that two names for one file are treated as the same file
 */
async function ensureFile(path: string): Promise<string> {
  const contents = await stat(path).catch(() => undefined);
  if (contents && !contents.isFile())
    throw new ConflictError(`${path} is not a regular file. Specify a file to store the data in`);
  await (await open(path, 'a')).close();
  return realpath(path);
}

async function load(path: string, options: EngineOptions): Promise<{ engine: Engine; dataFile: DataFile }> {
  const { engine, dataFile, isNew, size } = replay(path, options);
  try {
    rmSync(rewritingPath(path), { force: true });
    truncateSync(path, size); // anything after this offset was never acknowledged
    if (!isNew) engine.raftTerm += 1n;
    dataFile.add({ kind: 'term', raftTerm: engine.raftTerm });
    await dataFile.flushed();
    if (isNew) await syncFolder(dirname(path));
    return { engine, dataFile };
  } catch (error) {
    engine.close();
    await dataFile.close().catch(() => {});
    throw error;
  }
}

/** Restores the engine without modifying the file. `size` is the end of the last complete line. */
function replay(
  path: string,
  options: EngineOptions,
): { engine: Engine; dataFile: DataFile; isNew: boolean; size: number } {
  const file = openSync(path, 'r');
  try {
    const contents = readData(() => chunksOf(file), path);
    const header = contents.header ?? { conclave: 'data', v: 1, cluster: String(options.runtime.id()) };
    const engine: Engine = new Engine({
      ...options,
      clusterId: BigInt(header.cluster),
      past: contents.past,
      journal: (entry) => dataFile.add(entry),
    });
    const end = contents.end();
    const dataFile = new DataFile(path, header, { engine, end });
    return { engine, dataFile, isNew: contents.header === undefined, size: end.size };
  } finally {
    closeSync(file);
  }
}
