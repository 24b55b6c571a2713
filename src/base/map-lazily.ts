/** Converts each item when it is consumed, like `Iterator.prototype.map`, which Node 20 lacks. */
export function* mapLazily<T, U>(items: Iterable<T>, convert: (item: T) => U): Iterable<U> {
  for (const item of items) yield convert(item);
}
