const originals = new WeakMap<object, object>();

/**
 * Returns an object that forwards everything to `original`, except for the members of `overrides`. The original's
 * methods run on the original, so they do not see the overrides.
 */
export function overlay<T extends object>(original: T, overrides: Partial<T>): T {
  const proxy = new Proxy(original, {
    get: (_, name) => {
      if (Object.hasOwn(overrides, name)) return Reflect.get(overrides, name);
      const value: unknown = Reflect.get(original, name);
      return typeof value === 'function' ? (value.bind(original) as unknown) : value;
    },
  });
  originals.set(proxy, original);
  return proxy;
}

/** Returns the original of an `overlay`, and any other object unchanged. */
export function originalOf<T extends object>(object: T): T {
  return (originals.get(object) ?? object) as T;
}
