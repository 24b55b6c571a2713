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
import type { Engine } from '../../memory/engine.js';
import type { JournalEntry } from '../../memory/journal.js';
import { TransportError } from '../../store/transport.js';
import { toText } from './entry-text.js';
import { toLine, type Written } from './lines.js';
import type { Heading } from './read-data.js';
import { syncFolder } from './sync-folder.js';

/** A smaller file is not worth being written anew. */
const smallBytes = 1024 * 1024;
/** A line ends with the entry that makes it longer than this. */
const lineBytes = 1024 * 1024;

/** Not promisified at import: `conclave/testing` loads this module, and a user's test may mock only part of `node:fs`. */
const dataOnDisk = (file: number): Promise<void> => promisify(fdatasync)(file);

/** The journal of an engine, in a file that grows by a line with each write. */
export class DataFile {
  readonly #path: string;
  readonly #heading: Heading;
  readonly #engine: Engine;
  #file: number | undefined;
  #size: number;
  #checksum: string;
  /** At this size it is written anew. What it holds at the start may be history for the most part. */
  #largeSize = smallBytes;
  /** Something may stand behind `#size` that was not written as a whole. */
  #isTorn = false;
  #isFull = false;
  /** What is not on disk yet. */
  #entries: JournalEntry[] = [];
  /** How many there were so far, and how many of them are on disk. */
  #added = 0;
  #written = 0;
  #writing: Promise<void> | undefined;

  /** @param written what stands in the file */
  constructor(path: string, heading: Heading, { engine, written }: { engine: Engine; written: Written }) {
    this.#path = path;
    this.#heading = heading;
    this.#engine = engine;
    this.#size = written.size;
    this.#checksum = written.checksum;
  }

  add(entry: JournalEntry): void {
    this.#entries.push(entry);
    this.#added++;
    this.flushed().catch(() => {}); // whoever waits for it is told
  }

  /**
   * Resolves when all that was added before is on disk. What comes during a write is written together by the next one.
   * @throws TransportError if it could not be written. The next call tries it again.
   */
  async flushed(): Promise<void> {
    const wanted = this.#added;
    while (this.#written < wanted) {
      this.#writing ??= this.#write().finally(() => (this.#writing = undefined));
      await this.#writing;
    }
  }

  /** Writes what is left. */
  async close(): Promise<void> {
    try {
      await this.flushed();
    } finally {
      this.#closeFile();
    }
  }

  async #write(): Promise<void> {
    await Promise.resolve(); // what the rest of this turn adds comes with it
    const [entries = []] = inLines(this.#entries);
    try {
      if (this.#size === 0) await this.#append(this.#heading);
      await this.#append(entries.map(toText));
    } catch (error) {
      this.#setFull(error instanceof Error && 'code' in error && error.code === 'ENOSPC');
      throw notWritten(this.#path, error);
    }
    this.#setFull(false);
    this.#forget(entries.length);
    if (this.#size >= this.#largeSize) await this.#writeAnew();
  }

  /** Only the wait for the disk is asynchronous: on a busy machine, each step that is costs more than the rest together. */
  async #append(value: unknown): Promise<void> {
    const { bytes, checksum } = toLine(value, this.#checksum);
    this.#file ??= openSync(this.#path, 'r+');
    if (this.#isTorn) ftruncateSync(this.#file, this.#size);
    else if (statSync(this.#path).size !== this.#size) throw changedByOthers(this.#path);
    this.#isTorn = true;
    writeAt(this.#file, this.#size, bytes);
    await dataOnDisk(this.#file);
    this.#isTorn = false;
    this.#size += bytes.length;
    this.#checksum = checksum;
  }

  /**
   * Writes the present state into a new file, and puts that in the place of the old one. So the file stays smaller than twice its
   * state, or `smallBytes`, and nothing is written more than twice in the long run. If it fails, the old one goes on.
   */
  async #writeAnew(): Promise<void> {
    const newPath = rewritingPath(this.#path);
    const included = this.#entries.length;
    const entries = this.#engine.image();
    try {
      const { size, checksum } = await this.#writeImage(newPath, entries);
      this.#closeFile(); // Windows renames nothing onto an open file
      renameSync(newPath, this.#path);
      this.#size = size;
      this.#checksum = checksum;
      this.#forget(included);
      await syncFolder(dirname(this.#path));
    } catch {
      rmSync(newPath, { force: true });
    }
    this.#largeSize = Math.max(smallBytes, 2 * this.#size);
  }

  async #writeImage(
    path: string,
    entries: readonly JournalEntry[],
  ): Promise<{ size: number; checksum: string }> {
    let size = 0;
    let checksum = '';
    const file = openSync(path, 'w', statSync(this.#path).mode);
    try {
      for (const value of [this.#heading, ...inLines(entries)]) {
        const line = toLine(Array.isArray(value) ? value.map(toText) : value, checksum);
        writeAt(file, size, line.bytes);
        size += line.bytes.length;
        checksum = line.checksum;
        await dataOnDisk(file); // and the event loop turns
      }
    } finally {
      closeSync(file);
    }
    return { size, checksum };
  }

  #closeFile(): void {
    if (this.#file !== undefined) closeSync(this.#file);
    this.#file = undefined;
  }

  #forget(count: number): void {
    this.#entries.splice(0, count);
    this.#written += count;
  }

  /** As under etcd's alarm, nothing more is put then: it could not be kept. */
  #setFull(isFull: boolean): void {
    if (isFull !== this.#isFull) this.#engine.noSpace = isFull;
    this.#isFull = isFull;
  }
}

/** Where a file is written anew, beside it. What a kill leaves there means nothing. */
export function rewritingPath(path: string): string {
  return `${path}.rewriting`;
}

/** Entries as they are to stand in one line each. What one request has changed stays together. */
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

/** Roughly. */
function bytesOf(entry: JournalEntry): number {
  const pairs = entry.kind === 'revision' ? entry.changes : entry.kind === 'pair' ? [entry] : [];
  return pairs.reduce((bytes, { kv }) => bytes + kv.key.length + kv.value.length + 40, 40);
}

/** `writeSync` may write a part. */
function writeAt(file: number, position: number, bytes: Buffer): void {
  for (let done = 0; done < bytes.length;)
    done += writeSync(file, bytes, done, bytes.length - done, position + done);
}

function changedByOthers(path: string): ConflictError {
  return new ConflictError(
    `another program has changed ${path}: end all that use it, and start again with what stands there`,
  );
}

/** `unavailable`: a client must take it for open whether this was done. */
function notWritten(path: string, cause: unknown): TransportError {
  const why = cause instanceof Error ? cause.message : String(cause);
  return new TransportError(
    'unavailable',
    `${path} cannot be written (${why}): what was changed since may be lost. The next request tries it again`,
    { cause },
  );
}
