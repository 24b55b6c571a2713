// Text that is copied from a chat, a log or a spreadsheet often brings along characters that the user cannot see.

/** Excludes whitespace, the joiners that Persian, Hindi and emoji need, and the tags of flags. */
const invisible = /(?![\t-\r\p{Join_Control}\u{e0020}-\u{e007f}])[\p{Cc}\p{Cf}]/gu;
const visible = /[^\s\p{Cc}\p{Cf}](?:.*[^\s\p{Cc}\p{Cf}])?[\u{e0020}-\u{e007f}]*/su;

/** Removes the whitespace and the invisible characters around a text. */
export function trimPasted(text: string): string {
  return visible.exec(text)?.[0] ?? '';
}

/** Returns the name that a user sees in a text. It also has no invisible characters or no-break spaces inside. */
export function pastedName(text: string): string {
  return trimPasted(text).replace(invisible, '').replaceAll('\u00a0', ' ');
}
