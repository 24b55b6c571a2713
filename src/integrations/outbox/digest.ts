import { createHash } from 'node:crypto';
import { maxJsonBytes } from '../../base/json.js';
import { writeJson } from '../../base/json-writer.js';
import type { OutboxRow } from './options.js';

/** Covers every row that can be enqueued. The digest of a larger row is never stored. */
const maxLength = 2 * maxJsonBytes;

/**
 * Returns a digest of the fields that identify a row and its job. Digests are stored, so this format must not
 * change.
 *
 * It ignores what often differs between two reads of one row: the order of object keys, and options such as
 * `delayMs`, which `read` may compute from the current time.
 */
export function digestOf({ id, value, options }: OutboxRow): string {
  const text = canonicalJson([String(id), value, options?.id, options?.group]) ?? String(id);
  return createHash('sha256').update(text).digest('base64url').slice(0, 16);
}

/** Returns undefined if the value is not serializable. The queue's schema may still accept such a value. */
function canonicalJson(value: unknown): string | undefined {
  try {
    const json = writeJson(value, maxLength, (_, part) => (typeof part === 'bigint' ? String(part) : part));
    return json && JSON.stringify(JSON.parse(json, (_, part: unknown) => withSortedKeys(part)));
  } catch {
    return undefined;
  }
}

function withSortedKeys(value: unknown): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
}
