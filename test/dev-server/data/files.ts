import { mkdtemp, realpath, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Engine, EngineOptions } from '../../../src/transport/memory/engine.js';
import { type Data, openData } from '../../../src/dev-server/data/open-data.js';
import { ManualRuntime } from '../../support/fixtures/manual-runtime.js';
import { plain } from '../../transport/memory/plain.js';

export type HistoryLimits = Pick<EngineOptions, 'keptRevisions' | 'maxHistoryBytes'>;

/** A temporary directory and the data files that are open in it. */
export class Files implements AsyncDisposable {
  readonly folder: string;
  /** The file that `open` uses by default. */
  readonly path: string;
  readonly #open: Data[] = [];

  private constructor(folder: string) {
    this.folder = folder;
    this.path = join(folder, 'dev.data');
  }

  static async create(): Promise<Files> {
    // Errors report the real path, and the temporary directory may be behind a symlink, as on macOS.
    return new Files(await mkdtemp(join(await realpath(tmpdir()), 'conclave-data-')));
  }

  async open(path: string = this.path, limits: HistoryLimits = {}): Promise<Data> {
    const data = await openData(path, { runtime: new ManualRuntime(), ...limits });
    this.#open.push(data);
    return data;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#open.map((data) => data.close().catch(() => {})));
    await rm(this.folder, { recursive: true });
  }
}

/** Serializes the engine's full state, except for the raft term, which each start increments. */
export function stateOf(engine: Engine): string {
  return plain(engine.image().filter(({ kind }) => kind !== 'term'));
}
