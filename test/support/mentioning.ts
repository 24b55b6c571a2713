/**
 * A pattern for a message that contains each of these identifiers or values, in any order and with any prose around
 * them. A part does not match inside a longer word or number.
 */
export function mentioning(...parts: readonly (string | number | bigint)[]): RegExp {
  const lookaheads = parts.map(String).map((part) => {
    const escaped = part.replace(/[.*+?^${}()|[\]\\]/g, '\\$&');
    return `(?=[^]*${/^\w/.test(part) ? '\\b' : ''}${escaped}${/\w$/.test(part) ? '\\b' : ''})`;
  });
  return new RegExp(`^${lookaheads.join('')}`);
}
