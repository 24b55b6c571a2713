import { toWallMs } from './runtime.js';
import { tagOf } from './tag.js';
import { warnOnce } from './warnings.js';

/** A part of a value that JSON does not preserve. */
export interface Loss {
  /** The path from the value to the part, such as `.items[2]`. */
  readonly path: string;
  readonly found: string;
  readonly fix: string;
  /** False for a part that JSON only re-encodes, or that holds no data: bytes, a function or undefined. */
  readonly isErased: boolean;
}

/**
 * Warns if `JSON.stringify` silently lost a part of `value`, such as a promise, a Map or NaN. A property that
 * is undefined and an object with `toJSON`, such as a Date, are serialized as their authors expect.
 *
 * @param value a value that was just serialized, and therefore has no cycle
 * @param call names the call. It is warned about once for each kind of loss, so it must not contain a job id.
 */
export function warnOfJsonLoss(value: unknown, call: string): void {
  const loss = jsonLossOf(value);
  if (loss) warnOfLoss(loss, call);
}

/**
 * Returns the first part of `value` that JSON erases, or else the first part that it changes. It neither warns
 * nor throws.
 */
export function jsonLossOf(value: unknown): Loss | undefined {
  try {
    return findLoss(value);
  } catch {
    return undefined; // a getter threw on its second call, which must not fail a valid write
  }
}

/**
 * Checks the result of `jsonLossOf` for a call that has done no work yet, and can therefore fail.
 *
 * @throws TypeError if JSON erases the part. A part that it only changes causes a warning.
 */
export function checkLoss(loss: Loss | undefined, call: string): void {
  if (loss?.isErased) throw new TypeError(lossMessage(loss, call));
  if (loss) warnOfLoss(loss, call);
}

export function warnOfLoss(loss: Loss, call: string): void {
  warnOnce(lossMessage(loss, call), `${call}: ${loss.found}`);
}

function lossMessage(loss: Loss, call: string): string {
  return `${call}: ${describeLoss(loss, 'value')}. ${loss.fix}.`;
}

/** @param root names the whole value, such as `result` */
export function describeLoss({ path, found }: Loss, root: string): string {
  return `${root}${path} is ${found}, which JSON does not preserve`;
}

function findLoss(value: unknown): Loss | undefined {
  if (typeof value === 'object') return value === null ? undefined : findInObject(value);
  if (typeof value === 'number' && !Number.isFinite(value))
    return lost(String(value), 'Use a finite number or a string');
  if (typeof value === 'function') return changed('a function', 'Call it, or omit it');
  if (typeof value === 'symbol') return lost('a symbol', 'Use a string');
  return undefined;
}

function findInObject(value: object): Loss | undefined {
  if (Array.isArray(value)) return findInArray(value);
  const fields = value as Readonly<Record<string, unknown>>;
  if (typeof fields['toJSON'] === 'function' && !ArrayBuffer.isView(value)) {
    const isInvalidDate = Number.isNaN(toWallMs(value));
    return isInvalidDate ? lost('an invalid Date', 'Check its input') : undefined;
  }
  if (typeof fields['then'] === 'function') return lost('a promise', 'Await it first');
  const loss = value.constructor === Object ? undefined : lossOfBuiltIn(value);
  if (loss) return loss;
  let first: Loss | undefined;
  for (const name in fields) {
    const inner = findLoss(fields[name]);
    if (!inner || !Object.hasOwn(fields, name)) continue;
    if (inner.isErased) return below(accessor(name), inner);
    first ??= below(accessor(name), inner);
  }
  return first;
}

function findInArray(items: readonly unknown[]): Loss | undefined {
  let first: Loss | undefined;
  for (let index = 0; index < items.length; index++) {
    const item = items[index];
    const inner = item === undefined ? changed('undefined', 'It is stored as null; omit it') : findLoss(item);
    if (inner?.isErased) return below(`[${index}]`, inner);
    first ??= inner && below(`[${index}]`, inner);
  }
  return first;
}

function lossOfBuiltIn(value: object): Loss | undefined {
  const tag = tagOf(value);
  if (['Object', 'String', 'Number', 'Boolean'].includes(tag)) return undefined;
  if (tag === 'Map') return lost('a Map', 'Convert it with Object.fromEntries(map)');
  if (tag === 'Set') return lost('a Set', 'Convert it with [...set]');
  if (tag === 'Error') return lost('an Error', 'Store its message');
  if (ArrayBuffer.isView(value) && tag !== 'DataView')
    return changed('binary data', 'Encode it as a string, such as base64');
  if (Object.keys(value).length > 0) return undefined;
  return lost(`an instance of ${tag}`, 'Convert it to plain data');
}

function lost(found: string, fix: string): Loss {
  return { path: '', found, fix, isErased: true };
}

function changed(found: string, fix: string): Loss {
  return { path: '', found, fix, isErased: false };
}

function below(step: string, loss: Loss): Loss {
  return { ...loss, path: `${step}${loss.path}` };
}

function accessor(name: string): string {
  return /^[a-z_$][\w$]*$/i.test(name) ? `.${name}` : `[${JSON.stringify(name)}]`;
}
