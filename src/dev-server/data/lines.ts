import { createHash } from 'node:crypto';
import { ConflictError } from '../../base/errors.js';

/** The end of a completely written line. */
export interface LineEnd {
  /** The byte offset after the line. */
  readonly size: number;
  /** The checksum of the line, which the next line's checksum depends on. */
  readonly checksum: string;
}

export const fileStart: LineEnd = { size: 0, checksum: '' };

/** Node hashes and writes less than 2 GiB per call. */
export const maxBytesPerCall: number = 2 ** 30;

const checksumLength = 16;
const newline = 0x0a;

/**
 * Encodes one line of the file: JSON, a space, and a checksum of that JSON and all previous lines. The
 * checksum detects changed, removed and inserted lines. Bytes above 127 are written unescaped, so textual
 * keys and values are readable in an editor.
 *
 * @param pieces the JSON, which as a whole may be too long for a string
 */
export function toLine(pieces: Iterable<string>, before: LineEnd): { bytes: Buffer; end: LineEnd } {
  const json = Buffer.concat(Array.from(pieces, (piece) => Buffer.from(piece, 'latin1')));
  const checksum = checksumAfter(before.checksum, json);
  const bytes = Buffer.concat([json, Buffer.from(` ${checksum}\n`)]);
  return { bytes, end: { size: before.size + bytes.length, checksum } };
}

/**
 * Yields the JSON of each completely written line, and holds only one line in memory.
 *
 * Each write is one line and starts only when the previous line is on disk, so only the last line can be
 * torn. A torn line has no newline or, after a power failure, has zeros in place of the data that did not
 * reach the disk.
 *
 * @param path the file path, for the error message
 * @throws ConflictError if any other line is corrupt
 */
export function* readLines(
  chunks: Iterable<Buffer>,
  path: string,
): Generator<{ json: Buffer; end: LineEnd }> {
  const lines = splitLines(chunks);
  let end = fileStart;
  let number = 1;
  for (const line of lines) {
    if (line.at(-1) !== newline) return;
    const json = line.subarray(0, -(checksumLength + 2));
    const checksum = checksumAfter(end.checksum, json);
    if (line.subarray(json.length).toString('latin1') !== ` ${checksum}\n`) {
      const isTorn = line.includes(0) && lines.next().done;
      if (isTorn) return;
      throw corruptionError(path, number, end.size);
    }
    end = { size: end.size + line.length, checksum };
    number++;
    yield { json, end };
  }
}

/** Yields each line with its newline, and then any remaining bytes. `readline` would need a string per line. */
function* splitLines(chunks: Iterable<Buffer>): Generator<Buffer> {
  const parts: Buffer[] = [];
  for (let rest of chunks) {
    for (let at = rest.indexOf(newline); at >= 0; at = rest.indexOf(newline)) {
      yield Buffer.concat([...parts.splice(0), rest.subarray(0, at + 1)]);
      rest = rest.subarray(at + 1);
    }
    if (rest.length > 0) parts.push(rest);
  }
  if (parts.length > 0) yield Buffer.concat(parts);
}

/** Computes a 64-bit checksum. It detects accidental corruption, not tampering. */
function checksumAfter(before: string, json: Buffer): string {
  const hash = createHash('sha256').update(before);
  for (let at = 0; at < json.length; at += maxBytesPerCall)
    hash.update(json.subarray(at, at + maxBytesPerCall));
  return hash.digest('hex').slice(0, checksumLength);
}

function corruptionError(path: string, line: number, offset: number): ConflictError {
  return new ConflictError(
    `${path} is corrupt: checksum mismatch in line ${line}, which starts at byte ${offset}. ` +
      'The file was not modified. Restore it from a backup, or keep the data before that line: ' +
      `head -c ${offset} FILE > NEWFILE`,
  );
}
