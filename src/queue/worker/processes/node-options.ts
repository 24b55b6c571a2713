import { isAbsolute } from 'node:path';

/** Matches options that would make the child run a different program, or use the parent's debugger port. */
const parentOnly =
  /^(-(e|p|pe|i)|--(eval|print|interactive|input[-_]type|entry-url|hot|debug-port|(inspect|watch|test|experimental-test)([-_][\w-]+)?))(=|$)/;

/** Matches the options whose value may be a script. */
const takesScript =
  /^(-r|--(require|import|preload|(experimental[-_])?loader|watch-path|test-(reporter|global-setup)))$/;

/**
 * Returns the script that launched the program. ts-node and babel-node append themselves and their own
 * options to `process.execArgv`, so that `fork` runs them again.
 */
export function launcherIn(options: readonly string[]): string | undefined {
  return options[launcherIndex(options)];
}

function launcherIndex(options: readonly string[]): number {
  const index = options.findIndex(
    (word, i) => isAbsolute(word) && /\.[cm]?js$/.test(word) && !takesScript.test(options[i - 1] ?? ''),
  );
  return index < 0 ? options.length : index;
}

/** Returns the Node.js options that a child inherits, such as loaders, conditions and limits. */
export function inherited(options: readonly string[]): string[] {
  const kept: string[] = [];
  let isKept = true;
  for (const word of options.slice(0, launcherIndex(options))) {
    // A word without a leading dash is the value of the preceding option.
    if (word.startsWith('-')) isKept = !parentOnly.test(word);
    if (isKept) kept.push(word);
  }
  return kept;
}

/** Returns the part of `NODE_OPTIONS` that a child inherits. */
export function inheritedText(options: string): string {
  return inherited(options.match(/(?:"(?:\\.|[^"\\])*"|[^ "])+/g) ?? []).join(' ');
}
