import { jsonLossOf, type Loss, warnOfLoss } from '../../../base/json-loss.js';
import { JsonOverflow, writeJson } from '../../../base/json-writer.js';
import { maxJsonBytes } from '../../../base/json.js';
import { ChildValue } from '../result-copy.js';
import { type PackedError, packError, unpackError } from './packed-error.js';

/**
 * A value to be stored, as it is sent to the parent. The child serializes it, because `toJSON` methods do not
 * cross the process boundary. The parent warns of a loss, so that each new child does not repeat the warning.
 */
export type PackedJson =
  | { readonly text: string | undefined; readonly type: string; readonly loss: Loss | undefined }
  | { readonly minLength: number }
  | { readonly error: PackedError };

export function packJson(value: unknown): PackedJson {
  try {
    return { text: writeJson(value, maxJsonBytes), type: typeof value, loss: jsonLossOf(value) };
  } catch (error) {
    return error instanceof JsonOverflow ? { minLength: error.minLength } : { error: packError(error) };
  }
}

/**
 * Returns a placeholder that serializes like the packed value, or fails with the same error, so that the delivery
 * treats it as it would for an in-process handler.
 *
 * @param call names the call in the warning about a part that JSON lost
 */
export function unpackJson(packed: PackedJson, call: string): unknown {
  if (!('text' in packed))
    return new ChildValue(() => {
      throw 'error' in packed ? unpackError(packed.error) : new JsonOverflow(packed.minLength);
    });
  if (packed.text !== undefined) {
    if (packed.loss) warnOfLoss(packed.loss, call);
    const value: unknown = JSON.parse(packed.text);
    return new ChildValue(() => value, packed.loss);
  }
  if (packed.type === 'undefined') return undefined;
  if (packed.type === 'function') return (): void => {};
  return packed.type === 'symbol' ? Symbol() : { toJSON: (): void => {} };
}
