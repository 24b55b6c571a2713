/** Returns milliseconds on CLOCK_MONOTONIC, which all processes share, including the Go workers. */
export function now() {
  return Number(process.hrtime.bigint()) / 1e6;
}
