import { describeLoss, jsonLossOf, type Loss } from '../../base/json-loss.js';
import { toJsonText } from '../../base/json.js';

/** The result of a job or step as it can be stored. */
export interface ResultCopy {
  readonly result: unknown;
  /** Describes a part of the original that the copy lacks, such as the items of a Set. */
  readonly erased: string | undefined;
}

/** A value that a child process has serialized. Only the child could see what JSON loses of it. */
export class ChildValue {
  readonly toJSON: () => unknown;
  readonly loss: Loss | undefined;

  constructor(toJSON: () => unknown, loss?: Loss) {
    this.toJSON = toJSON;
    this.loss = loss;
  }
}

/**
 * Copies a result through JSON, because the handler may mutate it. A loss is only warned about, because the work
 * has already been done.
 *
 * @param call names the call in the warning and the error
 * @throws TypeError if the result cannot be serialized; RangeError if it is too large
 */
export function copyResult(original: unknown, call: string): ResultCopy {
  if (original === undefined) return { result: undefined, erased: undefined };
  const result: unknown = JSON.parse(toJsonText(original, call));
  const loss = original instanceof ChildValue ? original.loss : jsonLossOf(original);
  return { result, erased: loss?.isErased ? describeLoss(loss, 'result') : undefined };
}
