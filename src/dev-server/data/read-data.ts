import { readSync } from 'node:fs';
import { ConflictError } from '../../base/errors.js';
import type { JournalEntry } from '../../transport/memory/journal.js';
import { entriesFromJson } from './entry-text.js';
import { fileStart, type LineEnd, readLines } from './lines.js';

/** The file header, which is stored in the first line. */
export interface FileHeader {
  readonly conclave: 'data';
  readonly v: 1;
  /** The cluster id. */
  readonly cluster: string;
}

/** The prefix of a data file of any version, and the prefix for the current version. */
const filePrefix = '{"conclave":"data","v":';
const currentFilePrefix = `${filePrefix}1,`;

const chunkBytes = 1024 * 1024;

/** The contents of a data file. If the first line is incomplete, there are no entries and no header. */
export interface DataFileContents {
  readonly header: FileHeader | undefined;
  /** Reads the file as it is iterated, and throws ConflictError at a corrupt line. */
  readonly past: Iterable<JournalEntry>;
  /** Returns the end of the last line that `past` has read. */
  readonly end: () => LineEnd;
}

/**
 * @param chunksFromStart returns the bytes of the file. The first chunk must contain its prefix
 * @throws ConflictError if the header is corrupt, or the file is not a data file or has a newer format
 */
export function readData(chunksFromStart: () => Iterable<Buffer>, path: string): DataFileContents {
  const [firstChunk] = chunksFromStart();
  const firstBytes = firstChunk?.toString('latin1', 0, currentFilePrefix.length) ?? '';
  if (!firstBytes.startsWith(filePrefix.slice(0, firstBytes.length)))
    throw new ConflictError(`${path} is not a conclave dev data file. Use a different file`);
  if (!currentFilePrefix.startsWith(firstBytes))
    throw new ConflictError(`${path} was written by a newer version of conclave. Open it with that version`);
  const lines = readLines(chunksFromStart(), path);
  const first = lines.next();
  if (first.done) return { header: undefined, past: [], end: () => fileStart };
  let { end } = first.value;
  const past = lines.flatMap((line) => {
    end = line.end;
    return entriesFromJson(line.json);
  });
  return { header: JSON.parse(first.value.json.toString('latin1')) as FileHeader, past, end: () => end };
}

/** Reads an open file from its start. It is synchronous, so that no lease expires during the replay. */
export function* chunksOf(file: number): Generator<Buffer> {
  for (let position = 0; ;) {
    const chunk = Buffer.allocUnsafe(chunkBytes);
    const length = readSync(file, chunk, { position });
    if (length === 0) return;
    position += length;
    yield chunk.subarray(0, length);
  }
}
