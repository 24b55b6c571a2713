import { type Attributes, context, metrics, propagation, trace } from '@opentelemetry/api';
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
import { CompositePropagator, W3CBaggagePropagator, W3CTraceContextPropagator } from '@opentelemetry/core';
import { MeterProvider, MetricReader } from '@opentelemetry/sdk-metrics';
import { TracerProvider, type ReadableSpan } from '@opentelemetry/sdk-trace';
import { expect } from 'vitest';
import type { Conclave, Delivery, Queue } from '../../../src/index.js';
import {
  instrument,
  type Instrumentation,
  type InstrumentOptions,
} from '../../../src/integrations/otel/index.js';
import { World } from '../../../src/testing/index.js';

export interface Point {
  readonly name: string;
  readonly unit: string;
  readonly labels: Attributes;
  readonly count: number;
  /** The sum, if the metric is a histogram. */
  readonly sum?: number | undefined;
}

export class Reader extends MetricReader {
  protected override async onShutdown(): Promise<void> {}
  protected override async onForceFlush(): Promise<void> {}

  async points(): Promise<Point[]> {
    const { resourceMetrics } = await this.collect();
    return resourceMetrics.scopeMetrics
      .flatMap((scope) => scope.metrics)
      .flatMap(({ descriptor: { name, unit }, dataPoints }) =>
        dataPoints.map(({ attributes: labels, value }) => ({
          name,
          unit,
          labels,
          ...(typeof value === 'number' ? { count: value } : { count: value.count, sum: value.sum }),
        })),
      );
  }
}

/**
 * A World recorded by the real SDK, which is registered after `instrument`. A span that never ends fails the
 * test.
 */
export class Observed implements AsyncDisposable {
  readonly world: World;
  readonly client: Conclave;
  readonly queue: Queue;
  readonly instrumentation: Instrumentation;
  readonly reader: Reader = new Reader();
  readonly #ended: ReadableSpan[] = [];
  #started = 0;

  static async open(options: InstrumentOptions = {}): Promise<Observed> {
    const world = await World.open();
    return new Observed(world, await world.client(), options);
  }

  private constructor(world: World, client: Conclave, options: InstrumentOptions) {
    this.world = world;
    this.client = client;
    this.queue = client.queue('mails');
    this.instrumentation = instrument(options);
    // The SDK's in-memory exporter would start real timers.
    const processor = {
      onStart: () => {
        this.#started++;
      },
      onEnd: (span: ReadableSpan) => void this.#ended.push(span),
      forceFlush: async () => {},
      shutdown: async () => {},
    };
    trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [processor] }));
    context.setGlobalContextManager(new AsyncLocalStorageContextManager());
    propagation.setGlobalPropagator(
      new CompositePropagator({ propagators: [new W3CTraceContextPropagator(), new W3CBaggagePropagator()] }),
    );
    metrics.setGlobalMeterProvider(new MeterProvider({ readers: [this.reader] }));
  }

  spans(name?: string): ReadableSpan[] {
    return this.#ended.filter((span) => name === undefined || span.name === name);
  }

  /** Formats each trace as `parent(child, child that failed!TypeError)`. */
  traces(parentId?: string): string[] {
    return this.spans()
      .filter((span) => span.parentSpanContext?.spanId === parentId)
      .map((span) => {
        const error = span.attributes['error.type'];
        const children = this.traces(span.spanContext().spanId).join(', ');
        return `${span.name}${error === undefined ? '' : `!${error as string}`}${children && `(${children})`}`;
      });
  }

  async points(name: string): Promise<Point[]> {
    return (await this.reader.points()).filter((point) => point.name === name);
  }

  /** Runs a worker for ten seconds of virtual time. */
  async work(handler: (job: Delivery) => unknown, queue: Queue = this.queue): Promise<void> {
    const stop = new AbortController();
    const working = queue.work(handler, { signal: stop.signal, concurrency: 2 });
    await this.world.advance(10_000);
    stop.abort();
    await this.world.run(working);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    try {
      await this.world[Symbol.asyncDispose]();
      expect(this.#ended).toHaveLength(this.#started);
    } finally {
      this.instrumentation.disable();
      for (const api of [trace, metrics, context, propagation]) api.disable();
    }
  }
}

/** Runs `work` in an application span. */
export async function inSpan(name: string, work: () => unknown = () => {}): Promise<void> {
  await trace.getTracer('test').startActiveSpan(name, async (span) => {
    await work();
    span.end();
  });
}
