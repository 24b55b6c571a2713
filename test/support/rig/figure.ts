/** Prints a measurement to the test output. */
export function figure(description: string, value: number | string): void {
  console.log(`figure: ${description}: ${typeof value === 'number' ? `${Math.round(value)} ms` : value}`);
}
