import { type Token, tokenize } from './tokens.js';

/** A change to the source. */
export interface Edit {
  readonly file: string;
  /** A sequence of whole tokens that occurs exactly once in `file`. Comments and formatting are ignored. */
  readonly find: string;
  readonly replace: string;
}

type Match = readonly [Token, ...Token[]];

const leadingTrivia = /^(?:\s|\/\/.*|\/\*[^]*?\*\/)*/;
const leadingString = /^(['"])(?:\\.|[^\\])*?\1/;
const tokensBySource = new Map<string, readonly Token[]>();

/**
 * Returns the edited text of each file, by path.
 *
 * @throws Error unless each pattern occurs exactly once
 */
export function applyEdits(edits: readonly Edit[], read: (file: string) => string): Map<string, string> {
  const texts = new Map<string, string>();
  for (const edit of edits) texts.set(edit.file, applyEdit(texts.get(edit.file) ?? read(edit.file), edit));
  return texts;
}

/** @throws Error unless the pattern occurs exactly once */
export function applyEdit(source: string, { file, find, replace }: Edit): string {
  const tokens = tokensBySource.get(source) ?? tokenize(source);
  tokensBySource.set(source, tokens);
  const matches = matchesOf(tokens, find.replace(leadingTrivia, ''));
  const [match] = matches;
  if (!match)
    throw new Error(`the pattern does not occur in ${file}; update it, using whole tokens: ${find}`);
  if (matches.length > 1) {
    const lines = matches.map(([first]) => source.slice(0, first.start).split('\n').length).join(', ');
    throw new Error(`the pattern occurs in ${file} on lines ${lines}; extend it until it is unique: ${find}`);
  }
  return changesOf(tokens, match, replace).reduceRight(
    (all, { start, end, text }) => all.slice(0, start) + text + all.slice(end),
    source,
  );
}

/** Returns the ranges to overwrite, in order: the match, and the optional punctuation that depends on it. */
function changesOf(tokens: readonly Token[], match: Match, replace: string): Token[] {
  const [first] = match;
  const last = match.at(-1) ?? first;
  const after = tokens.indexOf(last) + 1;
  const covered = tokens.slice(tokens.indexOf(first), after);
  return tokens.flatMap((token, index) => {
    if (token === first) return { start: first.start, end: last.end, text: replace };
    // Deleting the last element of a list also deletes its trailing comma.
    if (index === after && token.isOptional && token.text === ',' && replace === '')
      return { ...token, text: '' };
    // If the match covers one optional parenthesis of a pair, the other is needed only if the pattern has the first.
    const partner = covered.find((each) => isPair(each, token));
    return partner && !covered.includes(token)
      ? { ...token, text: match.includes(partner) ? token.text : '' }
      : [];
  });
}

/**
 * Returns each sequence of tokens that spells the pattern. The source decides where the pattern's tokens end, because
 * a fragment cannot be tokenized alone: its first `}` or `/` has several meanings.
 */
function matchesOf(tokens: readonly Token[], pattern: string): Match[] {
  function matchAt(index: number, text: string, skipped: readonly Token[]): Match | undefined {
    const token = tokens[index];
    if (!token || skipped.some((each) => isPair(each, token))) return undefined;
    const rest = consume(text, token.text)?.replace(leadingTrivia, '');
    if (rest === undefined) return undefined;
    if (rest === '') return [token];
    for (let next = index + 1; ; next++) {
      const others = matchAt(next, rest, [...skipped, ...tokens.slice(index + 1, next)]);
      if (others) return [token, ...others];
      if (!tokens[next]?.isOptional) return undefined;
    }
  }
  return tokens.map((_, index) => matchAt(index, pattern, [])).filter((match) => match !== undefined);
}

function isPair(one: Token, other: Token): boolean {
  return one.wraps !== undefined && one.wraps === other.wraps;
}

/** Returns the rest of a pattern that starts with the token. */
function consume(pattern: string, token: string): string | undefined {
  if (/^['"]/.test(token)) {
    const [string] = leadingString.exec(pattern) ?? [];
    return string && unquote(string) === unquote(token) ? pattern.slice(string.length) : undefined;
  }
  if (!pattern.startsWith(token)) return undefined;
  const splitsWord = /^[\w$]{2}/.test(pattern.slice(token.length - 1));
  return splitsWord ? undefined : pattern.slice(token.length);
}

function unquote(string: string): string {
  return string.slice(1, -1).replace(/\\(['"])/g, '$1');
}
