/** The key of the global that selects format 2 for the queues that are created while it is 2. It is only for tests. */
export const formatSwitch: unique symbol = Symbol.for('conclave.queueFormat');

export function selectedFormat(): 1 | 2 {
  return Reflect.get(globalThis, formatSwitch) === 2 ? 2 : 1;
}
