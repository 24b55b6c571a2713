/** The id of a job. An integer stands for its decimal string, which is how results report it. */
export type JobId = string | number | bigint;

/**
 * Converts an integer to its string. Other values are returned unchanged, and validated where they become a key.
 *
 * @throws TypeError for a number that is not a safe integer, because it may have lost digits
 */
export function toJobId(id: JobId, what: string): string {
  if (typeof id !== 'number' && typeof id !== 'bigint') return id;
  if (typeof id === 'bigint' || Number.isSafeInteger(id)) return String(id);
  throw new TypeError(`${what}: a numeric id must be a safe integer, got ${id}. Pass a string or a bigint.`);
}
