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

/** The JSON form of a journal entry in the file. */
export type EntryText =
  | { readonly revision: readonly (PairText | TombstoneText)[] }
  | { readonly compaction: number }
  | { readonly term: number }
  | { readonly grant: string; readonly ttl: number }
  | { readonly revocation: string }
  | { readonly base: number; readonly compacted: number }
  | { readonly pair: PairText };

export function toEntryText(entry: JournalEntry): EntryText {
  switch (entry.kind) {
    case 'revision':
      return { revision: entry.changes.map(changeToText) };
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

export function fromEntryText(text: EntryText): JournalEntry {
  if ('revision' in text) return { kind: 'revision', changes: text.revision.map(changeFromText) };
  if ('compaction' in text) return { kind: 'compaction', revision: BigInt(text.compaction) };
  if ('term' in text) return { kind: 'term', raftTerm: BigInt(text.term) };
  if ('grant' in text) return { kind: 'grant', id: BigInt(text.grant), ttlSeconds: text.ttl };
  if ('revocation' in text) return { kind: 'revocation', id: BigInt(text.revocation) };
  if ('base' in text)
    return { kind: 'base', revision: BigInt(text.base), compactedRevision: BigInt(text.compacted) };
  return { kind: 'pair', kv: pairFromText(text.pair) };
}

function changeToText({ type, key, kv }: KeyChange): PairText | TombstoneText {
  return type === 'put' ? pairToText(kv) : [key, Number(kv.modRevision)];
}

function changeFromText(text: PairText | TombstoneText): KeyChange {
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
