import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../../project/program.js';

/** A change to the source. */
export interface Edit {
  readonly file: string;
  /** Code that occurs exactly once in `file`. Whitespace, comments between its words, and trailing commas are ignored. */
  readonly find: string;
  readonly replace: string;
}

const trivia = String.raw`(?:\s|//.*$|/\*(?:(?!\*/)[^])*\*/)*`;

/**
 * Returns the edited text of each file, by path.
 *
 * @throws Error unless each pattern occurs exactly once
 */
export function applyEdits(edits: readonly Edit[]): Map<string, string> {
  const texts = new Map<string, string>();
  for (const edit of edits) {
    const source = texts.get(edit.file) ?? readFileSync(join(root, edit.file), 'utf8');
    texts.set(edit.file, applyEdit(source, edit));
  }
  return texts;
}

/** @throws Error unless the pattern occurs exactly once */
export function applyEdit(source: string, { file, find, replace }: Edit): string {
  const pattern = patternOf(find);
  const lines = [...source.matchAll(pattern)].map(({ index }) => source.slice(0, index).split('\n').length);
  if (lines.length === 0) throw new Error(`the pattern does not occur in ${file}; update it: ${find}`);
  if (lines.length > 1)
    throw new Error(
      `the pattern occurs in ${file} on lines ${lines.join(', ')}; extend it until it is unique: ${find}`,
    );
  return source.replace(pattern, () => replace);
}

/** Returns an expression that matches the code however the formatter wraps it. */
function patternOf(code: string): RegExp {
  const tokens = code.replace(/,(?=\s*[)\]}])/g, '').match(/\w+|\S/g) ?? [];
  const parts = tokens.map((token, index) => {
    if (/\w/.test(token)) return String.raw`\b${token}\b`;
    const mayFollowComma = index > 0 && ')]}'.includes(token);
    return (mayFollowComma ? `(?:,${trivia})?` : '') + RegExp.escape(token);
  });
  return new RegExp(parts.join(trivia), 'gm');
}
