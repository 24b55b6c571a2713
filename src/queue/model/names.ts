/* The *name* of a job is the last segment of the key of its body. */
import { decodeName, encodeName } from '../../base/keys.js';
import { idPrefixDigits } from './id-slices.js';

/** Follows the prefix of a generated id in its name. `encodeName` escapes it, so no chosen id sorts within a block. */
export const generatedMark = '=';
export const positionDigits = 28;
export const secretDigits = 16;
const generatedId = new RegExp(`^[0-9a-f]{${idPrefixDigits + positionDigits + secretDigits}}$`);

export function idOf(name: string): string {
  return name[idPrefixDigits] === generatedMark ? name.replace(generatedMark, '') : decodeName(name);
}

/** Returns the names that a job with this id can have. A caller can choose an id that looks generated. */
export function namesFor(id: string): readonly string[] {
  if (!generatedId.test(id)) return [encodeName(id)];
  return [id, id.slice(0, idPrefixDigits) + generatedMark + id.slice(idPrefixDigits)];
}

/** Returns the position at which a job was enqueued, if its name was generated. */
export function firstPositionOf(name: string): string | undefined {
  return name[idPrefixDigits] === generatedMark ? name.slice(idPrefixDigits + 1, -secretDigits) : undefined;
}
