/** The semantic conventions' placeholder for values that are not reported individually. */
export const other = '_OTHER';

/**
 * Limits the cardinality of a label, because each value creates a permanent time series. The first `max`
 * distinct values are kept, and later values become `other`.
 */
export function boundedLabel(max: number): (value: string) => string {
  const known = new Set<string>();
  return (value) => {
    if (known.size < max) known.add(value);
    return known.has(value) ? value : other;
  };
}
