/** Options that would have the child run another program than its own, or wait for a debugger on the port of its parent. */
const parentOnly =
  /^(-(e|p|pe|i)|--(eval|print|interactive|input[-_]type|entry-url|debug-port|(inspect|watch|test|experimental-test)([-_][\w-]+)?))(=|$)/;

/** The options of Node that a child gets from its parent: loaders, conditions, limits. */
export function inherited(options: readonly string[]): string[] {
  let isKept = true;
  return options.filter((word) => {
    if (word.startsWith('-')) isKept = !parentOnly.test(word); // any other word is the value of the option before it
    return isKept;
  });
}

/** The same of `NODE_OPTIONS`. */
export function inheritedText(options: string): string {
  return inherited(options.match(/(?:"(?:\\.|[^"\\])*"|[^ "])+/g) ?? []).join(' ');
}
