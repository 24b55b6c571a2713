/* The features that format 2 lacks. They would read or write the keys of format 1, so they fail before any I/O. */
import { UnsupportedError } from '../../base/errors.js';

const asyncMethods = 'workBatches pause resume setLimits limits groupLimits';

export function restrict(queue: object, title: string): void {
  for (const name of asyncMethods.split(' '))
    Reflect.set(queue, name, () => Promise.try(reject, title, name));
}

export function rejectOptions(what: string, options: Readonly<Record<string, unknown>>): void {
  for (const [name, value] of Object.entries(options)) if (value) reject(what, name);
}

function reject(what: string, feature: string): never {
  throw new UnsupportedError(`${what}: ${feature} is not supported in queue format 2 yet. Use format 1.`);
}
