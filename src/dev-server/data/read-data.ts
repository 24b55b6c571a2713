import { ConflictError } from '../../base/errors.js';
import type { JournalEntry } from '../../transport/memory/journal.js';
import { type EntryText, fromEntryText } from './entry-text.js';
import { readLines, type WrittenLines } from './lines.js';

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

/** The contents of a data file. If the first line is incomplete, there are no entries and no header. */
export interface DataFileContents extends WrittenLines {
  readonly header: FileHeader | undefined;
  readonly past: readonly JournalEntry[];
}

/** @throws ConflictError if the file is corrupt, is not a data file, or has a newer format */
export function readData(content: Buffer, path: string): DataFileContents {
  const firstBytes = content.toString('latin1', 0, currentFilePrefix.length);
  if (!firstBytes.startsWith(filePrefix.slice(0, firstBytes.length)))
    throw new ConflictError(`${path} is not a conclave dev data file. Use a different file`);
  if (!currentFilePrefix.startsWith(firstBytes))
    throw new ConflictError(`${path} was written by a newer version of conclave. Open it with that version`);
  const written = readLines(content, path);
  const [header, ...lines] = written.values as [FileHeader | undefined, ...EntryText[][]];
  return { ...written, header, past: lines.flat().map(fromEntryText) };
}
