/**
 * Returns a function that calls `create` once for each object, and keeps the result as long as that object
 * lives. Modules use it to attach state to a client, store or session, which then need not import them.
 */
export function weakMemo<Key extends object, Value>(create: (key: Key) => Value): (key: Key) => Value {
  const values = new WeakMap<Key, Value>();
  return (key) => {
    if (!values.has(key)) values.set(key, create(key));
    return values.get(key) as Value;
  };
}
