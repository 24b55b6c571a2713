/** Prints a measurement to the test output. */
export function figure(what: string, value: number | string): void {
  console.log(`figure: ${what}: ${typeof value === 'number' ? `${Math.round(value)} ms` : value}`);
}
