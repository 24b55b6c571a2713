import { type KeyValue, toText } from '../../../index.js';
import { escapeControls } from '../../io/printing.js';

/**
 * Returns valid UTF-8 as a string. Other bytes become base64 under a different field name, to avoid
 * ambiguity.
 */
export function bytesAsJson(name: 'key' | 'value', bytes: Uint8Array): Record<string, string> {
  return isText(bytes)
    ? { [name]: toText(bytes) }
    : { [`${name}Base64`]: Buffer.from(bytes).toString('base64') };
}

/** @param isWithValue false if the request was for keys only */
export function pairAsJson(kv: KeyValue, isWithValue = true): Record<string, unknown> {
  const { createRevision, modRevision, version, lease } = kv;
  const value = isWithValue ? bytesAsJson('value', kv.value) : {};
  return { ...bytesAsJson('key', kv.key), ...value, createRevision, modRevision, version, lease };
}

/** Prints one line of tab-separated cells. */
export function printCells(...cells: readonly (string | Uint8Array)[]): void {
  const texts = cells.map((cell) => escapeControls(typeof cell === 'string' ? cell : toText(cell)));
  process.stdout.write(`${texts.join('\t')}\n`);
}

function isText(bytes: Uint8Array): boolean {
  try {
    new TextDecoder('utf-8', { fatal: true }).decode(bytes);
    return true;
  } catch {
    return false;
  }
}
