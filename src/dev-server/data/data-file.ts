import {
  closeSync,
  fdatasync,
  ftruncateSync,
  openSync,
  renameSync,
  rmSync,
  statSync,
  writeSync,
} from 'node:fs';
import { dirname } from 'node:path';
import { promisify } from 'node:util';
import { ConflictError } from '../../base/errors.js';
import { syncFolder } from '../../base/sync-folder.js';
import { errorCode, errorMessage } from '../../base/thrown.js';
import type { Engine } from '../../transport/memory/engine.js';
import type { JournalEntry } from '../../transport/memory/journal.js';
import { TransportError } from '../../store/transport.js';
import { entriesToJson } from './entry-text.js';
import { fileStart, type LineEnd, maxBytesPerCall, toLine } from './lines.js';
import type { FileHeader } from './read-data.js';

/** Files smaller than this are not worth rewriting. */
const minRewriteBytes = 1024 * 1024;
/** A line ends after the entry that makes it exceed this size. */
const lineBytes = 1024 * 1024;

/**
 * Calls `fdatasync`. It is not promisified at import, because `conclave/testing` loads this module and a
 * user's test may mock only part of `node:fs`.
 */
const syncData = (file: number): Promise<void> => promisify(fdatasync)(file);

/** An engine's journal, stored in a file that grows by one line per write. */
export class DataFile {
  readonly #path: string;
  readonly #header: FileHeader;
  readonly #engine: Engine;
  #file: number | undefined;
  #end: LineEnd;
  /**
   * The size at which the file is rewritten. It starts low, because the initial contents may be mostly
   * history.
   */
  #rewriteAtSize = minRewriteBytes;
  /** Whether the file may contain a partial write after `#end`. */
  #isTorn = false;
  #isFull = false;
  /** The entries that are not on disk yet. */
  #entries: JournalEntry[] = [];
  /** The total number of entries added, and the number that are on disk. */
  #added = 0;
  #written = 0;
  #writing: Promise<void> | undefined;

  /** @param end the end of the existing contents of the file */
  constructor(path: string, header: FileHeader, { engine, end }: { engine: Engine; end: LineEnd }) {
    this.#path = path;
    this.#header = header;
    this.#engine = engine;
    this.#end = end;
  }

  add(entry: JournalEntry): void {
    this.#entries.push(entry);
    this.#added++;
    this.flushed().catch(() => {}); // callers of `flushed` get the error
  }

  /**
   * Resolves when all previously added entries are on disk. Entries added during a write are batched into the
   * next write.
   *
   * @throws TransportError if the write fails. The next call retries it
   */
  async flushed(): Promise<void> {
    const wanted = this.#added;
    while (this.#written < wanted) {
      this.#writing ??= this.#write().finally(() => {
        this.#writing = undefined;
      });
      await this.#writing;
    }
  }

  /** Writes the remaining entries and closes the file. */
  async close(): Promise<void> {
    try {
      await this.flushed();
    } finally {
      this.#closeFile();
    }
  }

  async #write(): Promise<void> {
    await Promise.resolve(); // include the entries added later in this turn
    const [entries = []] = inLines(this.#entries);
    try {
      if (this.#end.size === 0) await this.#append([JSON.stringify(this.#header)]);
      await this.#append(entriesToJson(entries));
    } catch (error) {
      this.#setFull(errorCode(error) === 'ENOSPC');
      throw writeError(this.#path, error);
    }
    this.#setFull(false);
    this.#markWritten(entries.length);
    if (this.#end.size >= this.#rewriteAtSize) await this.#rewrite();
  }

  /**
   * Appends one line. Only the disk sync is asynchronous, because on a busy machine each asynchronous step
   * takes longer than all the synchronous work combined.
   */
  async #append(json: Iterable<string>): Promise<void> {
    const { bytes, end } = toLine(json, this.#end);
    this.#file ??= openSync(this.#path, 'r+');
    if (this.#isTorn) ftruncateSync(this.#file, this.#end.size);
    else if (statSync(this.#path).size !== this.#end.size) throw externalChangeError(this.#path);
    this.#isTorn = true;
    writeAt(this.#file, this.#end.size, bytes);
    await syncData(this.#file);
    this.#isTorn = false;
    this.#end = end;
  }

  /**
   * Writes the current state to a new file that replaces the old one. This keeps the file below twice the
   * size of the state, or below `minRewriteBytes` if that is larger. It also limits amortized write
   * amplification to a factor of two. If the rewrite fails, the old file stays in use.
   */
  async #rewrite(): Promise<void> {
    const newPath = rewritingPath(this.#path);
    const included = this.#entries.length;
    const entries = this.#engine.image();
    try {
      const end = await this.#writeImage(newPath, entries);
      this.#closeFile(); // Windows cannot rename over an open file
      renameSync(newPath, this.#path);
      this.#end = end;
      this.#markWritten(included);
      await syncFolder(dirname(this.#path));
    } catch {
      rmSync(newPath, { force: true });
    }
    this.#rewriteAtSize = Math.max(minRewriteBytes, 2 * this.#end.size);
  }

  async #writeImage(path: string, entries: readonly JournalEntry[]): Promise<LineEnd> {
    let end = fileStart;
    const file = openSync(path, 'w', statSync(this.#path).mode);
    try {
      for (const json of [[JSON.stringify(this.#header)], ...inLines(entries).map(entriesToJson)]) {
        const line = toLine(json, end);
        writeAt(file, end.size, line.bytes);
        end = line.end;
        await syncData(file); // also yields to the event loop
      }
    } finally {
      closeSync(file);
    }
    return end;
  }

  #closeFile(): void {
    if (this.#file !== undefined) closeSync(this.#file);
    this.#file = undefined;
  }

  #markWritten(count: number): void {
    this.#entries.splice(0, count);
    this.#written += count;
  }

  /**
   * Rejects further puts while the disk is full, as etcd's `NOSPACE` alarm does, because they could not be
   * persisted.
   */
  #setFull(isFull: boolean): void {
    if (isFull !== this.#isFull) this.#engine.noSpace = isFull;
    this.#isFull = isFull;
  }
}

/**
 * Returns the path of the temporary file for a rewrite. If a killed process leaves that file behind, it can
 * be discarded.
 */
export function rewritingPath(path: string): string {
  return `${path}.rewriting`;
}

/** Groups entries into lines. The changes of one request stay on the same line. */
function* inLines(entries: readonly JournalEntry[]): Generator<readonly JournalEntry[]> {
  let line: JournalEntry[] = [];
  let bytes = 0;
  for (const entry of entries) {
    if (bytes >= lineBytes && entry.kind !== 'compaction' && entry.kind !== 'revocation') {
      yield line;
      line = [];
      bytes = 0;
    }
    line.push(entry);
    bytes += bytesOf(entry);
  }
  if (line.length > 0) yield line;
}

/** Estimates the encoded size of an entry. */
function bytesOf(entry: JournalEntry): number {
  if (entry.kind !== 'revision' && entry.kind !== 'pair') return 40;
  const pairs = entry.kind === 'revision' ? entry.changes : [entry];
  return pairs.reduce((bytes, { kv }) => bytes + kv.key.length + kv.value.length + 40, 40);
}

/** Loops because `writeSync` may write only part of the buffer. */
function writeAt(file: number, position: number, bytes: Buffer): void {
  for (let done = 0; done < bytes.length;)
    done += writeSync(file, bytes, done, Math.min(bytes.length - done, maxBytesPerCall), position + done);
}

function externalChangeError(path: string): ConflictError {
  return new ConflictError(
    `${path} was modified by another process. Stop all processes that use the file, then restart from its current contents`,
  );
}

/**
 * Creates the error for a failed write. The status is `unavailable`, so the client treats the outcome as
 * unknown.
 */
function writeError(path: string, cause: unknown): TransportError {
  const reason = errorMessage(cause);
  return new TransportError(
    'unavailable',
    `conclave dev cannot write ${path} (${reason}). Changes since the last successful write may be lost. The next request retries the write`,
    { cause },
  );
}
