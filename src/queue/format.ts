/** The key of a global for tests and benchmarks. A `Queue` that is created while its value is 2 uses format 2. */
export const formatSwitch: unique symbol = Symbol.for('conclave.queueFormat');

export function selectedFormat(): 1 | 2 {
  return Reflect.get(globalThis, formatSwitch) === 2 ? 2 : 1;
}
