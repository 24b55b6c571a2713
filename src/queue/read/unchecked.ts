/**
 * The type of stored values in the last overload of each method that reads them. TypeScript compares two queues
 * by their best matching overloads, so this keeps a queue whose schema has defaults assignable to a queue of the
 * schema's output, and lets a mock return untyped jobs. Ordinary calls match an earlier overload.
 */
export type Unchecked = ReturnType<typeof JSON.parse>;
