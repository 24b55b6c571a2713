/**
 * OpenTelemetry traces and metrics. Requires `@opentelemetry/api`.
 *
 * @module conclave/otel
 */
export { instrument, type Instrumentation, type InstrumentOptions } from './instrument.js';
export { contextOf } from './hold-context.js';
