/**
 * Returns a suggestion to append to a message, or an empty string if no name is within two edits of `typed`.
 */
export function didYouMean(typed: string, names: readonly string[]): string {
  const near = names
    .map((name) => ({ name, typos: typosBetween(typed, name) }))
    .filter(({ name, typos }) => typos <= Math.min(2, name.length / 3))
    .sort((a, b) => a.typos - b.typos)[0];
  return near ? `. Did you mean ${near.name}?` : '';
}

/**
 * Option names of other libraries, in the form of `stem`, and the options that replace them. The first one
 * that the call has is suggested.
 */
const synonyms = new Map<string, readonly string[]>(
  Object.entries({
    'jobid jobkey singletonkey key': ['id'],
    tz: ['timeZone'],
    'pattern crontab crontime': ['cron'],
    'interval repeat': ['everyMs', 'perMs', 'pollMs'],
    'duration window period': ['perMs'],
    'startafter startat at': ['runAt'],
    'retries maxretries retrylimit retrycount maxattempts attempts': ['attempts', 'maxAttempts'],
    retrydelay: ['backoff', 'pauseMs'],
    delay: ['minMs', 'lockDelayMs', 'pauseMs'],
    'removeoncomplete retention': ['keepMs'],
    removeonfail: ['keepDeadMs'],
    maxstalledcount: ['maxCrashes'],
    'limiter ratelimit': ['rate'],
    batchsize: ['maxBatchSize'],
    'data payload': ['value'],
    'ttl lease leasettl': ['sessionTtlMs', 'ttlMs', 'ttlSeconds', 'expiresAt'],
    'timeout wait acquiretimeout': ['timeoutMs', 'connectTimeoutMs', 'drainTimeoutMs'],
    'abortsignal abort': ['signal'],
    'host hosts url urls uri address': ['endpoints'],
    'prefix keyprefix': ['namespace'],
    user: ['username'],
    'ssl credentials': ['tls'],
    'default defaults defaultvalue': ['fallback'],
    'max limit size count permits points': ['limit', 'max', 'count', 'parties'],
    'weight cost': ['permits', 'tokens'],
  }).flatMap(([stems, options]) => stems.split(' ').map((each) => [each, options] as const)),
);

/** Like `didYouMean`, but also recognizes another case, another unit, and the names of other libraries. */
export function didYouMeanOption(typed: string, options: readonly string[]): string {
  const wanted = stem(typed);
  const meant =
    options.find((option) => stem(option) === wanted) ??
    synonyms.get(wanted)?.find((option) => options.includes(option)) ??
    options.find((option) => didYouMean(wanted, [stem(option)]) !== '');
  if (meant === undefined) return didYouMean(typed, options);
  // These BullMQ options take an age or a count.
  const isCount = /^removeon(complete|fail)$/.test(wanted) && options.includes('keepRecent');
  return `. Did you mean ${meant}${isCount ? ', or keepRecent for a number of jobs' : ''}?`;
}

/** Removes case, separators and the unit from an option name: `TIMEOUT_MS` becomes `timeout`. */
function stem(name: string): string {
  return name
    .replace(/(?<=.)(Ms|MS|_ms|Millis|Milliseconds|Secs?|Seconds|_seconds|Minutes)$/, '')
    .replace(/[-_]/g, '')
    .toLowerCase();
}

/** Returns the edit distance between two strings. Swapping two adjacent letters counts as one edit. */
function typosBetween(a: string, b: string): number {
  let beforeLast: readonly number[] = [];
  let last = Array.from({ length: b.length + 1 }, (_, i) => i);
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    for (let j = 1; j <= b.length; j++) {
      const isSwap = a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1];
      row.push(
        Math.min(
          (last[j] ?? 0) + 1,
          (row[j - 1] ?? 0) + 1,
          (last[j - 1] ?? 0) + (a[i - 1] === b[j - 1] ? 0 : 1),
          isSwap ? (beforeLast[j - 2] ?? Infinity) + 1 : Infinity,
        ),
      );
    }
    beforeLast = last;
    last = row;
  }
  return last[b.length] ?? 0;
}
