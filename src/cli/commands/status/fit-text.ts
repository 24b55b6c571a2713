import { escapeControls } from '../../io/printing.js';
import { wrapWords } from '../../io/wrap.js';

/** The minimum width of truncated text, which fits `23 h 59 m`. */
export const minWidth = 10;

/** Truncates text in the middle, because names often differ only at the end. */
export function truncateMiddle(text: string, width: number): string {
  if (text.length <= width) return text;
  const end = Math.floor((width - 1) / 2);
  return `${text.slice(0, width - 1 - end)}…${text.slice(text.length - end)}`.toWellFormed();
}

/** Breaks text into lines between words, and escapes its control characters. */
export function wrap(text: string, width: number): readonly string[] {
  const lines = wrapWords(escapeControls(text).split(' '), width);
  return lines.map((line) => truncateMiddle(line, Math.max(minWidth, width)));
}

/** Wraps text after a prefix, and indents the following lines by the width of the prefix. */
export function hangingIndent(prefix: string, text: string, width: number): readonly string[] {
  const indent = ' '.repeat(prefix.length);
  return wrap(text, width - prefix.length).map((line, i) => (i === 0 ? prefix : indent) + line);
}
