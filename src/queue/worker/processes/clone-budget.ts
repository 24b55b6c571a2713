import { isAnyArrayBuffer, isMap, isSet } from 'node:util/types';
import { isError } from '../../../base/thrown.js';

/** What an item of an array or object costs, in addition to its characters or bytes. */
const itemBytes = 100;

/**
 * Limits how much of one error is cloned for another process. A field may hold a whole response, and a clone cannot
 * be stopped once it has started.
 */
export class CloneBudget {
  #bytesLeft = 10_000_000;

  /** @throws RangeError if too little is left, in which case nothing is spent */
  spendOnItems(count: number): void {
    this.#bytesLeft -= this.#check(count * itemBytes);
  }

  /** Spends the approximate size of a structured clone. @throws the same error as `spendOnItems` */
  spendOn(value: unknown): void {
    let bytes = 0;
    const parts = [value];
    const seen = new Set<unknown>();
    for (const part of parts) {
      if (typeof part === 'string') bytes = this.#check(bytes + part.length);
      else if (ArrayBuffer.isView(part) || isAnyArrayBuffer(part))
        bytes = this.#check(bytes + part.byteLength);
      else if (typeof part === 'object' && part !== null && !seen.has(part)) {
        seen.add(part);
        for (const item of itemsOf(part)) {
          bytes = this.#check(bytes + itemBytes);
          parts.push(item);
        }
      }
    }
    this.#bytesLeft -= bytes;
  }

  #check(bytes: number): number {
    if (bytes > this.#bytesLeft) throw new RangeError('the value is too large to clone');
    return bytes;
  }
}

function itemsOf(part: object): Iterable<unknown> {
  if (Array.isArray(part) || isMap(part) || isSet(part)) return part;
  return isError(part) ? [part.message, part.stack, part.cause] : (Object.values(part) as unknown[]);
}
