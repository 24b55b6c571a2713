import type { CallOptions } from './caller.js';

/** An internal option of reads. Each retry sends the result of this function, which may request less. */
export const rebuild: unique symbol = Symbol('rebuild');

export interface RebuildOptions<Read> extends CallOptions {
  readonly [rebuild]?: () => Read;
}

/** Returns a function that returns the request for the next attempt. */
export function attemptsOf<Read>(first: Read, options: RebuildOptions<Read>): () => Read {
  let attempts = 0;
  return () => (attempts++ === 0 ? first : (options[rebuild]?.() ?? first));
}
