import type { JournalEntry } from '../../transport/memory/journal.js';
import type { KeyChange } from '../../transport/memory/key-history.js';
import { keyText } from '../../store/model/key-text.js';
import type { KeyValue } from '../../store/model/results.js';

/**
 * An encoded pair: key, value, create revision, mod revision, version and lease. Bytes are encoded as one
 * character each.
 */
type PairText = readonly [string, string, number, number, number, string];
/** An encoded deletion: the key and the revision. */
type TombstoneText = readonly [string, number];
type ChangeText = PairText | TombstoneText;

/** The JSON form of a journal entry in the file. */
type EntryText =
  | { readonly revision: readonly ChangeText[] }
  | { readonly compaction: number }
  | { readonly term: number }
  | { readonly grant: string; readonly ttl: number }
  | { readonly revocation: string }
  | { readonly base: number; readonly compacted: number }
  | { readonly pair: PairText };

/**
 * Longer JSON is parsed one change at a time. A revision has no size limit, because it can delete any number of
 * keys, so it may not fit in a string.
 */
const maxParsedBytes = 16 * 1024 * 1024;
const revisionStart = '{"revision":';

/** Encodes entries as a JSON array, in pieces of at most one change. */
export function* entriesToJson(entries: readonly JournalEntry[]): Generator<string> {
  yield '[';
  for (const [index, entry] of entries.entries()) {
    if (index > 0) yield ',';
    if (entry.kind !== 'revision') {
      yield JSON.stringify(toEntryText(entry));
      continue;
    }
    yield `${revisionStart}[`;
    for (const [at, change] of entry.changes.entries())
      yield `${at > 0 ? ',' : ''}${JSON.stringify(changeToText(change))}`;
    yield ']}';
  }
  yield ']';
}

/** Decodes the output of `entriesToJson`. */
export function entriesFromJson(json: Buffer): Iterable<JournalEntry> {
  if (json.length <= maxParsedBytes) return (parse(json) as EntryText[]).map(fromEntryText);
  return elementsOf(json).map((entry): JournalEntry => {
    if (entry.toString('latin1', 0, revisionStart.length) !== revisionStart)
      return fromEntryText(parse(entry) as EntryText);
    const changes = elementsOf(entry.subarray(revisionStart.length, -1));
    return {
      kind: 'revision',
      changes: Array.from(changes, (each) => changeFromText(parse(each) as ChangeText)),
    };
  });
}

function parse(json: Buffer): unknown {
  return JSON.parse(json.toString('latin1'));
}

/** Splits a valid JSON array of arrays or objects, without whitespace, into its elements. */
function* elementsOf(array: Buffer): Generator<Buffer> {
  let start = 0;
  let depth = 0;
  let isInString = false;
  for (let at = 1; at < array.length - 1; at++) {
    const character = String.fromCharCode(array[at] ?? 0);
    if (character === '\\') at++;
    else if (character === '"') isInString = !isInString;
    else if (isInString) continue;
    else if (character === '[' || character === '{') {
      if (depth === 0) start = at;
      depth++;
    } else if (character === ']' || character === '}') {
      depth--;
      if (depth === 0) yield array.subarray(start, at + 1);
    }
  }
}

function toEntryText(entry: Exclude<JournalEntry, { kind: 'revision' }>): EntryText {
  switch (entry.kind) {
    case 'compaction':
      return { compaction: Number(entry.revision) };
    case 'term':
      return { term: Number(entry.raftTerm) };
    case 'grant':
      return { grant: String(entry.id), ttl: entry.ttlSeconds };
    case 'revocation':
      return { revocation: String(entry.id) };
    case 'base':
      return { base: Number(entry.revision), compacted: Number(entry.compactedRevision) };
    case 'pair':
      return { pair: pairToText(entry.kv) };
  }
}

function fromEntryText(text: EntryText): JournalEntry {
  if ('revision' in text) return { kind: 'revision', changes: text.revision.map(changeFromText) };
  if ('compaction' in text) return { kind: 'compaction', revision: BigInt(text.compaction) };
  if ('term' in text) return { kind: 'term', raftTerm: BigInt(text.term) };
  if ('grant' in text) return { kind: 'grant', id: BigInt(text.grant), ttlSeconds: text.ttl };
  if ('revocation' in text) return { kind: 'revocation', id: BigInt(text.revocation) };
  if ('base' in text)
    return { kind: 'base', revision: BigInt(text.base), compactedRevision: BigInt(text.compacted) };
  return { kind: 'pair', kv: pairFromText(text.pair) };
}

function changeToText({ type, key, kv }: KeyChange): ChangeText {
  return type === 'put' ? pairToText(kv) : [key, Number(kv.modRevision)];
}

function changeFromText(text: ChangeText): KeyChange {
  const [key] = text;
  if (text.length === 6) return { type: 'put', key, kv: pairFromText(text) };
  return { type: 'delete', key, kv: pairFromText([key, '', 0, text[1], 0, '0']) };
}

function pairToText(kv: KeyValue): PairText {
  const { createRevision, modRevision, version, lease } = kv;
  return [
    keyText(kv.key),
    keyText(kv.value),
    Number(createRevision),
    Number(modRevision),
    Number(version),
    String(lease),
  ];
}

function pairFromText([key, value, createRevision, modRevision, version, lease]: PairText): KeyValue {
  return {
    key: bytesOf(key),
    value: bytesOf(value),
    createRevision: BigInt(createRevision),
    modRevision: BigInt(modRevision),
    version: BigInt(version),
    lease: BigInt(lease),
  };
}

/** Returns a plain `Uint8Array` instead of a `Buffer`, to match the rest of the engine's data. */
function bytesOf(text: string): Uint8Array {
  return new Uint8Array(Buffer.from(text, 'latin1'));
}
