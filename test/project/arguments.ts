import { parseArgs, type ParseArgsConfig } from 'node:util';

/** The conventional exit status for a usage error. */
const usageStatus = 64;

/** Calls `read`. On a usage error, prints the message without a stack trace and exits. */
export function orUsage<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof TypeError || error instanceof RangeError)) throw error;
    console.error(error.message);
    process.exit(usageStatus);
  }
}

/** Like `parseArgs`, but exits the process on an invalid argument. */
export function argumentsOf<T extends ParseArgsConfig>(config: T): ReturnType<typeof parseArgs<T>> {
  return orUsage(() => parseArgs(config));
}

/**
 * Parses a numeric option.
 *
 * @throws RangeError if it is not a number, is below `min` (default 0), or is not an integer although
 *   `isInteger` is set
 */
export function numberOf(
  option: string,
  text: string,
  { isInteger = false, min = 0 }: { isInteger?: boolean; min?: number } = {},
): number {
  const number = text.trim() === '' ? NaN : Number(text);
  if (number >= min && (isInteger ? Number.isSafeInteger(number) : Number.isFinite(number))) return number;
  const kind = `${isInteger ? 'whole ' : ''}number${min > 0 ? ` from ${min} on` : ''}`;
  throw new RangeError(`--${option} takes a ${kind}, got ${JSON.stringify(text)}`);
}

/** @throws RangeError if `text` is not in `known` */
export function oneOf<T extends string>(option: string, text: string, known: readonly T[]): T {
  const found = known.find((each) => each === text);
  if (found !== undefined) return found;
  throw new RangeError(`--${option} takes ${known.join(' or ')}, got ${JSON.stringify(text)}`);
}
