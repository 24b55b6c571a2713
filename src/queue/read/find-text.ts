import { truncate } from '../../base/format.js';

/** A match and its surroundings. An ellipsis marks each end at which the text continues. */
export interface Excerpt {
  readonly before: string;
  readonly text: string;
  readonly after: string;
}

/** An excerpt has about this many characters, and at least `minContext` on each side of the match. */
const excerptLength = 120;
const minContext = 20;
/** Matches a string, which it captures, or whitespace. A JSON fragment can start in a key and end in a string. */
const stringOrSpace = /("(?!:\s)(?:\\.|[^"\\])*"?)|\s+/g;
// `normalize` is quadratic on a run of combining characters, so it gets short pieces. A piece keeps the marks, and
// the Hangul and Kirat Rai letters, that combine with its last character. No language needs more than 30.
const piece = /.{1,50}[\p{M}\u1160-\u11ff\u{16d67}\u{16d68}]{0,30}/gsu;

/**
 * Finds a search term in a text, ignoring case and Unicode composition. The term can be compact JSON, indented JSON,
 * or part of a string, whose quotes and backslashes JSON escapes.
 */
export function findText(text: string, term: string): Excerpt | undefined {
  const compact = /":|^\s*[[{]/.test(term) ? term.replace(stringOrSpace, '$1') : term;
  const folded = foldCase(text);
  for (const form of new Set([term, compact, JSON.stringify(term).slice(1, -1)])) {
    // A run of more than 30 marks can fold differently in the term and in the text.
    const exact = text.indexOf(form);
    if (exact >= 0) return excerptOf(text, exact, exact + form.length);
    const foldedForm = foldCase(form);
    const index = folded.indexOf(foldedForm);
    if (index < 0) continue;
    const start = unfoldedIndex(text, index);
    // The term can match half of a letter, such as one "s" of "ß".
    return excerptOf(text, start, Math.max(start + 1, unfoldedIndex(text, index + foldedForm.length)));
  }
  return undefined;
}

/** Uses upper case, because the lower case of a Greek sigma depends on its position in the word. */
function foldCase(text: string): string {
  return text.replace(piece, (part) => part.normalize()).toUpperCase();
}

/** Converts an index in the folded text, whose length can differ, to an index in the text. */
function unfoldedIndex(text: string, foldedIndex: number): number {
  let left = foldedIndex;
  for (const { 0: part, index } of text.matchAll(piece)) {
    const { length } = foldCase(part);
    if (left < length) {
      let offset = 0;
      while (foldCase(part.slice(0, offset + 1)).length <= left) offset++;
      return index + offset;
    }
    left -= length;
  }
  return text.length;
}

function excerptOf(text: string, start: number, end: number): Excerpt {
  const room = Math.max(2 * minContext, excerptLength - (end - start));
  const afterLength = Math.min(text.length - end, Math.max(room / 2, room - start));
  const from = Math.max(0, Math.ceil(start - (room - afterLength)));
  // A substring would keep the whole text in memory.
  return structuredClone({
    before: (from > 0 ? '…' : '') + text.slice(from, start).replace(/^[\uDC00-\uDFFF]/, ''),
    text: truncate(text.slice(start, end), excerptLength),
    after: truncate(text.slice(end, end + excerptLength + 1), afterLength),
  });
}
