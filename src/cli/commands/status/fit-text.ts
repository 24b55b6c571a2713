import { escapeControls } from '../../io/printing.js';

/** The minimum width of truncated text, which fits `23 h 59 m`. */
export const minWidth = 10;

/** Truncates text in the middle, because names often differ only at the end. */
export function truncate(text: string, width: number): string {
  if (text.length <= width) return text;
  const end = Math.floor((width - 1) / 2);
  return `${text.slice(0, width - 1 - end)}…${text.slice(text.length - end)}`.toWellFormed();
}

/** Breaks text into lines between words, and escapes its control characters. */
export function wrap(text: string, width: number): readonly string[] {
  const lines: string[] = [];
  for (const word of escapeControls(text).split(' ')) {
    const last = lines.at(-1);
    if (last !== undefined && last.length + word.length < width) lines[lines.length - 1] = `${last} ${word}`;
    else lines.push(truncate(word, Math.max(minWidth, width)));
  }
  return lines;
}

/** Wraps text after a prefix, and indents the following lines by the width of the prefix. */
export function hangingIndent(prefix: string, text: string, width: number): readonly string[] {
  const indent = ' '.repeat(prefix.length);
  return wrap(text, width - prefix.length).map((line, i) => (i === 0 ? prefix : indent) + line);
}
