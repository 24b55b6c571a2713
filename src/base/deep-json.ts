type Replacer = (name: string, part: unknown) => unknown;

/**
 * Serializes data that contains an accepted value, like `JSON.stringify` but at any depth. The depth that
 * `JSON.stringify` reaches depends on the runtime and on the free stack, so it can fail on a value that it
 * serialized before.
 *
 * @param data must have no cycle
 */
export function stringifyDeep(data: unknown, replacer?: Replacer): string {
  try {
    return JSON.stringify(data, replacer);
  } catch (error) {
    if (!(error instanceof RangeError && error.message.includes('call stack'))) throw error;
    return stringifyIteratively(data, replacer);
  }
}

function stringifyIteratively(data: unknown, replacer: Replacer = (_name, part) => part): string {
  /** Returns finished text, an object that remains to be expanded, or undefined for a part that JSON omits. */
  const pieceOf = (name: string, part: unknown): string | object | undefined => {
    const toJson: unknown = Reflect.get(Object(part), 'toJSON');
    const json = replacer(name, typeof toJson === 'function' ? toJson.call(part, name) : part);
    return typeof json === 'object' && json !== null ? json : JSON.stringify(json);
  };
  let text = '';
  const stack = [pieceOf('', data)];
  for (let next = stack.pop(); next !== undefined; next = stack.pop()) {
    if (typeof next === 'string') {
      text += next;
      continue;
    }
    const isArray = Array.isArray(next);
    const pieces = Object.entries(next).flatMap(([name, part]) => {
      const piece = pieceOf(name, part);
      if (isArray) return [',', piece ?? 'null'];
      return piece === undefined ? [] : [',', `${JSON.stringify(name)}:`, piece];
    });
    text += isArray ? '[' : '{';
    stack.push(isArray ? ']' : '}');
    for (const piece of pieces.slice(1).reverse()) stack.push(piece);
  }
  return text;
}
