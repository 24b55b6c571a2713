import { closeSync, openSync, readFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';

/**
 * Changes a value in the database file of a member, as a faulty disk would. The member may be running.
 *
 * @returns false if the member has not stored the value yet
 */
export function damageValue(dataDirectory: string, value: string): boolean {
  const path = join(dataDirectory, 'member/snap/db');
  const bytes = readFileSync(path);
  const file = openSync(path, 'r+');
  for (let at = bytes.indexOf(value); at >= 0; at = bytes.indexOf(value, at + 1)) writeSync(file, '?', at);
  closeSync(file);
  return bytes.includes(value);
}
