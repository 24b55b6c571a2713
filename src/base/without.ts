/** Returns a copy of an object without one property. */
export function without<T extends object, Key extends keyof T>(object: T, key: Key): Omit<T, Key> {
  const copy = { ...object };
  Reflect.deleteProperty(copy, key);
  return copy;
}
