import { type MeterProvider, metrics, trace, type TracerProvider } from '@opentelemetry/api';
import { checkIntegerRange } from '../../base/numbers.js';
import { checkOptions } from '../../base/wait.js';
import { observeLocks } from './locks.js';
import { observeQueues } from './queues.js';
import { Telemetry } from './telemetry.js';

export interface InstrumentOptions {
  /** The provider of the tracer. @default the global provider, even if it is registered later */
  readonly tracerProvider?: TracerProvider | undefined;
  /** The provider of the meter. @default the global provider, even if it is registered later */
  readonly meterProvider?: MeterProvider | undefined;
  /**
   * The maximum number of distinct queue names in metric labels and span names. Further queues have the
   * label `_OTHER`, and their span names omit the queue.
   *
   * @default 100
   */
  readonly maxQueues?: number | undefined;
}

export interface Instrumentation extends Disposable {
  /** Stops all recording, including the end of operations that are in progress. Idempotent. */
  disable(): void;
}

let running: Telemetry | undefined;

/**
 * Starts recording spans and metrics for all Conclave instances in this thread, and stores the trace context
 * with each job.
 *
 * @throws TypeError or RangeError for invalid options; TypeError if an earlier instrumentation is still
 *   enabled
 */
export function instrument(options: InstrumentOptions = {}): Instrumentation {
  checkOptions(options, ['tracerProvider', 'meterProvider', 'maxQueues'], 'instrument');
  const { tracerProvider = trace.getTracerProvider(), meterProvider, maxQueues = 100 } = options;
  checkIntegerRange(maxQueues, 'maxQueues');
  if (!('getTracer' in Object(tracerProvider)))
    throw new TypeError('tracerProvider must be an OpenTelemetry TracerProvider');
  if (meterProvider !== undefined && !('getMeter' in Object(meterProvider)))
    throw new TypeError('meterProvider must be an OpenTelemetry MeterProvider');
  if (running)
    throw new TypeError(
      'instrument() was already called, and a second call would record everything twice. Call it once, or call disable() on the first instrumentation.',
    );

  const telemetry = new Telemetry(tracerProvider, () => meterProvider ?? metrics.getMeterProvider());
  running = telemetry;
  observeLocks(telemetry);
  observeQueues(telemetry, maxQueues);
  observeSessions(telemetry);
  const disable = (): void => {
    telemetry.close();
    if (running === telemetry) running = undefined;
  };
  return { disable, [Symbol.dispose]: disable };
}

/** Records metrics for the health of this process's sessions and etcd connection. */
function observeSessions(telemetry: Telemetry): void {
  telemetry.onEvent('conclave:keep-alive', ({ latencyMs }) =>
    telemetry.instruments.renewals.record(latencyMs / 1_000),
  );
  telemetry.onEvent('conclave:event-loop-lag', ({ lagMs }) =>
    telemetry.instruments.lags.record(lagMs / 1_000),
  );
  telemetry.onEvent('conclave:retry', () => telemetry.instruments.retries.add(1));
  telemetry.onEvent('conclave:other-store', () => telemetry.instruments.replacements.add(1));
  telemetry.onEvent('conclave:session-lost', ({ reason }) =>
    telemetry.instruments.losses.add(1, { 'conclave.session.reason': reason }),
  );
}
