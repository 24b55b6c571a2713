import { createHash } from 'node:crypto';
import { ConflictError } from '../../base/errors.js';

/** A sequence of completely written lines. */
export interface WrittenLines {
  readonly values: readonly unknown[];
  /** The byte offset of the end of the last line. */
  readonly size: number;
  /** The checksum of the last line, which the next line's checksum depends on. */
  readonly checksum: string;
}

/**
 * Encodes one line of the file: JSON, a space, and a checksum of that JSON and all previous lines. The
 * checksum detects changed, removed and inserted lines. Bytes above 127 are written unescaped, so textual
 * keys and values are readable in an editor.
 */
export function toLine(value: unknown, checksumBefore: string): { bytes: Buffer; checksum: string } {
  const json = JSON.stringify(value);
  const checksum = checksumAfter(checksumBefore, json);
  return { bytes: Buffer.from(`${json} ${checksum}\n`, 'latin1'), checksum };
}

/**
 * Reads all completely written lines.
 *
 * Each write is one line and starts only when the previous line is on disk, so only the last line can be
 * torn. A torn line has no newline or, after a power failure, has zeros in place of the data that did not
 * reach the disk.
 *
 * @param path the file path, for the error message
 * @throws ConflictError if any other line is corrupt
 */
export function readLines(content: Buffer, path: string): WrittenLines {
  const values: unknown[] = [];
  let checksum = '';
  let start = 0;
  for (let end = content.indexOf('\n'); end >= 0; end = content.indexOf('\n', start)) {
    const line = content.toString('latin1', start, end);
    const json = line.slice(0, line.lastIndexOf(' '));
    const next = checksumAfter(checksum, json);
    if (line !== `${json} ${next}`) {
      const isTorn = end + 1 === content.length && line.includes('\0');
      if (isTorn) break;
      throw corruptionError(path, values.length + 1, start);
    }
    values.push(JSON.parse(json));
    checksum = next;
    start = end + 1;
  }
  return { values, size: start, checksum };
}

/** Computes a 64-bit checksum. It detects accidental corruption, not tampering. */
function checksumAfter(before: string, json: string): string {
  return createHash('sha256').update(before).update(json, 'latin1').digest('hex').slice(0, 16);
}

function corruptionError(path: string, line: number, offset: number): ConflictError {
  return new ConflictError(
    `${path} is corrupt: checksum mismatch in line ${line}, which starts at byte ${offset}. ` +
      'The file was not modified. Restore it from a backup, or keep the data before that line: ' +
      `head -c ${offset} FILE > NEWFILE`,
  );
}
