import { quoted } from '../../base/format.js';
import { asJson, maxJsonBytes } from '../../base/json.js';

/** Validates the arguments of `step`, in the process that runs the handler. @throws TypeError, RangeError */
export function checkStep(name: unknown, work: unknown): void {
  if (typeof name !== 'string' || name === '')
    throw new TypeError('the step name must be a non-empty string');
  asJson(name, maxJsonBytes, 'the step name');
  if (typeof work !== 'function') throw new TypeError(`step ${quoted(name)} requires a function`);
}
