import { channel } from 'node:diagnostics_channel';
import { type Runtime, sleep } from './runtime.js';
import { Wait } from './wait.js';
import { summarizeError } from './error-summary.js';
import { emitWarning } from './warnings.js';

/** The message of `flushChannel`. Each subscriber adds the exports that it has started. */
export type Flushes = Promise<unknown>[];

/** An internal channel, which lets a shutdown reach `conclave/otel` without importing it. */
export const flushChannel = 'conclave:activity:flush';

const timeoutMs = 5_000;

/** Exports buffered telemetry before the process exits. A failure causes only a warning. */
export async function flushTelemetry(runtime: Runtime): Promise<void> {
  const flushes: Flushes = [];
  channel(flushChannel).publish(flushes);
  if (flushes.length === 0) return;
  using wait = Wait.start(runtime, { timeoutMs }, 'export');
  try {
    await wait.race(Promise.allSettled(flushes)); // a failure must not cut off the other exports
    await Promise.all(flushes);
  } catch (error) {
    emitWarning(
      `shutdown: could not export the last spans or metrics (${summarizeError(error).message}). Check that the OpenTelemetry collector is reachable.`,
    );
    await sleep(runtime, 0); // warnings are printed asynchronously
  }
}
