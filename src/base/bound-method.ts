type Method = (...args: unknown[]) => unknown;

/**
 * Returns a function that calls a method of `owner`. Objects that are passed to callbacks store one per method
 * in their constructor, so that the methods can be destructured, as in `({ value, step }) => step(...)`.
 *
 * Unlike `bind`, it looks the method up on each call, so a spy on the prototype also covers existing objects.
 * Binding on first access would need accessors, which `mock.method` of `node:test` rejects, or a proxy in the
 * prototype chain, which slows down every promise that resolves with the object.
 */
export function boundMethod<T extends object, Name extends keyof T>(owner: T, name: Name): T[Name] {
  return ((...args: unknown[]) =>
    (Object.getPrototypeOf(owner) as Record<Name, Method>)[name].apply(owner, args)) as T[Name];
}
