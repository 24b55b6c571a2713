/**
 * The programs for one row of the migration guide. Each must use every name in its cell, and returns what the
 * application observes. They are JavaScript, because BullMQ and Bull are installed only when they run.
 */
export interface Idiom {
  readonly before: (context: object) => Promise<object>;
  readonly after: (context: object) => Promise<object>;
  /** The fields that both programs return. */
  readonly same?: object;
  /** For each bold statement of the row, the fields that show it, as `[before, after]`. */
  readonly differences?: Record<string, Record<string, readonly [unknown, unknown]>>;
}

/** The idioms of each library, by the first code span of their row. */
export const idioms: Record<'BullMQ' | 'Bull', Record<string, Idiom>>;

/** Runs both programs of an idiom on fresh queues. @param servers `packages` is where the libraries are installed */
export function observe(
  library: string,
  idiom: Idiom,
  servers: { readonly packages: string; readonly redisPort: number; readonly endpoints: readonly string[] },
): Promise<{ before: object; after: object }>;
