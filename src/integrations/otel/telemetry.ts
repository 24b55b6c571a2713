import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import {
  type Attributes,
  diag,
  type MeterProvider,
  type Span,
  SpanStatusCode,
  type Tracer,
  type TracerProvider,
} from '@opentelemetry/api';
import type { Activities, ActivityEnd } from '../../base/activity.js';
import type { DiagnosticEvents } from '../../base/diagnostics.js';
import { summarizeError, summaryText } from '../../base/error-summary.js';
import { flushChannel, type Flushes } from '../../base/flush.js';
import { firstError, isError } from '../../base/thrown.js';
import { boundedLabel, other } from './bounded-label.js';
import { createInstruments, type Instruments } from './instruments.js';

/** The span and metrics recorded for an activity. */
export interface Recording {
  readonly span: Span;
  /** Called before the span ends. @param outcome contains `error.type` if the activity failed */
  readonly onEnd: (seconds: number, outcome: Attributes) => void;
}

const scope = 'conclave';
const maxErrorTypes = 50;

/** Connects the library's diagnostics channels to the OpenTelemetry SDK. */
export class Telemetry {
  readonly tracer: Tracer;
  readonly #meterProvider: () => MeterProvider;
  readonly #subscriptions = new Map<string, (message: unknown) => void>();
  readonly #recordings = new WeakMap<object, Recording>();
  readonly #errorLabel = boundedLabel(maxErrorTypes);
  #cached: { readonly provider: MeterProvider; readonly instruments: Instruments } | undefined;

  constructor(tracerProvider: TracerProvider, meterProvider: () => MeterProvider) {
    this.tracer = tracerProvider.getTracer(scope);
    this.#meterProvider = meterProvider;
    this.#subscribe('conclave:activity:end', (end) => this.#end(end as ActivityEnd));
    this.#subscribe(flushChannel, (flushes) =>
      (flushes as Flushes).push(flush(tracerProvider), flush(meterProvider())),
    );
  }

  /**
   * The instruments of the current provider. Unlike a tracer, a meter obtained before the SDK starts never
   * records anything.
   */
  get instruments(): Instruments {
    const provider = this.#meterProvider();
    if (this.#cached?.provider !== provider)
      this.#cached = { provider, instruments: createInstruments(provider.getMeter(scope)) };
    return this.#cached.instruments;
  }

  onEvent<Name extends keyof DiagnosticEvents>(
    name: Name,
    listener: (event: DiagnosticEvents[Name]) => void,
  ): void {
    this.#subscribe(name, (event) => listener(event as DiagnosticEvents[Name]));
  }

  onActivity<Name extends keyof Activities>(
    name: Name,
    record: (facts: Activities[Name]) => Recording,
  ): void {
    this.#subscribe(`conclave:activity:${name}`, (message) => {
      const facts = message as Activities[Name];
      this.#recordings.set(facts, record(facts));
    });
  }

  close(): void {
    for (const [channel, listener] of this.#subscriptions) unsubscribe(channel, listener);
    this.#subscriptions.clear();
  }

  /**
   * Subscribes with a guard. An exception in a subscriber would crash the process, and a faulty sampler or
   * exporter must not do that.
   */
  #subscribe(channel: string, listener: (message: unknown) => void): void {
    const guarded = (message: unknown): void => {
      try {
        listener(message);
      } catch (error) {
        diag.error(`conclave/otel could not record ${channel}`, error);
      }
    };
    this.#subscriptions.set(channel, guarded);
    subscribe(channel, guarded);
  }

  #end({ facts, durationMs, failure }: ActivityEnd): void {
    const recording = this.#recordings.get(facts);
    if (!recording) return;
    const { span, onEnd } = recording;
    onEnd(
      durationMs / 1_000,
      failure ? { 'error.type': this.#errorLabel(markFailed(span, failure.error)) } : {},
    );
    span.end();
  }
}

/** The API does not declare these methods. Its global tracer provider is a proxy for the SDK's provider. */
interface SdkProvider {
  getDelegate?(): SdkProvider;
  forceFlush?(): Promise<void>;
}

async function flush(provider: (TracerProvider | MeterProvider) & SdkProvider): Promise<void> {
  await (provider.getDelegate?.() ?? provider).forceFlush?.();
}

/** Marks the span as failed. @returns the type of the error */
function markFailed(span: Span, error: unknown): string {
  const summary = summarizeError(error);
  const first = firstError(error);
  const type = isError(first) ? typeOf(first) : other;
  if (isError(first)) span.recordException({ ...summary, stack: summaryText(summary) });
  span.setAttribute('error.type', type);
  span.setStatus({ code: SpanStatusCode.ERROR, message: summary.message });
  return type;
}

/** Falls back to the class name, because many error classes do not set `name`. */
function typeOf(error: Error): string {
  return (error.name === 'Error' ? error.constructor.name : error.name) || other;
}
