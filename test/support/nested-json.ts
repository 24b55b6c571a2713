/** Returns the JSON of objects that are nested `depth` levels deep. The keys are integers, because V8 serializes other objects without recursion. */
export function nestedJson(depth: number): string {
  return `${'{"0":'.repeat(depth)}1${'}'.repeat(depth)}`;
}
