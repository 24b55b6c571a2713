/** Matches options that would make the child run a different program, or use the parent's debugger port. */
const parentOnly =
  /^(-(e|p|pe|i)|--(eval|print|interactive|input[-_]type|entry-url|debug-port|(inspect|watch|test|experimental-test)([-_][\w-]+)?))(=|$)/;

/** Returns the Node.js options that a child inherits, such as loaders, conditions and limits. */
export function inherited(options: readonly string[]): string[] {
  let isKept = true;
  return options.filter((word) => {
    // A word without a leading dash is the value of the preceding option.
    if (word.startsWith('-')) isKept = !parentOnly.test(word);
    return isKept;
  });
}

/** Returns the part of `NODE_OPTIONS` that a child inherits. */
export function inheritedText(options: string): string {
  return inherited(options.match(/(?:"(?:\\.|[^"\\])*"|[^ "])+/g) ?? []).join(' ');
}
