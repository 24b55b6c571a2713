/** Returns the name of a built-in class, such as `Map`. Unlike `instanceof`, it works across realms, as under Jest. */
export function tagOf(value: object): string {
  return Object.prototype.toString.call(value).slice('[object '.length, -1);
}
