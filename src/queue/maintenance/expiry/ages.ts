/** Every key that was written at or before this revision is at least this old. */
export type Age = readonly [revision: number, ms: number];

/** Thinning underestimates an age by at most this share. */
const precision = 0.05;

/** Returns a lower bound on the age of a revision. @param ages oldest first, as everywhere */
export function ageOf(ages: readonly Age[], revision: bigint): number {
  return ages.find(([upTo]) => revision <= upTo)?.[1] ?? 0;
}

export function olderBy(ages: readonly Age[], elapsedMs: number): Age[] {
  return ages.map(([revision, ms]) => [revision, ms + Math.floor(elapsedMs)]);
}

/** Adds a revision that etcd has reached by now. */
export function withRevision(ages: readonly Age[], revision: bigint): readonly Age[] {
  return revision > (ages.at(-1)?.[0] ?? 0) ? [...ages, [Number(revision), 0]] : ages;
}

/** Drops each age that the next one can replace, because that is almost as old, or has reached `longestMs`. */
export function thinned(ages: readonly Age[], longestMs: number): Age[] {
  const kept: Age[] = [];
  for (const [index, age] of ages.entries()) {
    const previousMs = kept.at(-1)?.[1] ?? Infinity;
    const nextMs = ages[index + 1]?.[1] ?? -Infinity;
    if (nextMs < Math.min(longestMs, previousMs * (1 - precision))) kept.push(age);
  }
  return kept;
}
