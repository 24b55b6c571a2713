import { type PackedError, packError, unpackError } from './packed-error.js';

/** A value that is to be stored, on its way to the parent. It becomes JSON in the child, where its `toJSON` is. */
export type PackedJson =
  { readonly text: string | undefined; readonly type: string } | { readonly refusal: PackedError };

export function packJson(value: unknown): PackedJson {
  try {
    return { text: JSON.stringify(value), type: typeof value };
  } catch (error) {
    return { refusal: packError(error) };
  }
}

/** For what JSON cannot carry, a stand-in that it refuses in the same words: the delivery decides what follows from that. */
export function unpackJson(packed: PackedJson): unknown {
  if ('refusal' in packed)
    return {
      toJSON(): never {
        throw unpackError(packed.refusal);
      },
    };
  if (packed.text !== undefined) return JSON.parse(packed.text);
  if (packed.type === 'undefined') return undefined;
  if (packed.type === 'function') return (): void => {};
  return packed.type === 'symbol' ? Symbol() : { toJSON: (): void => {} };
}
