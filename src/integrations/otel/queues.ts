import {
  type Attributes,
  type Context,
  context,
  createContextKey,
  propagation,
  ROOT_CONTEXT,
  type Span,
  type SpanContext,
  SpanKind,
  type SpanOptions,
  trace,
} from '@opentelemetry/api';
import type { QueueFacts } from '../../base/activity.js';
import { boundedLabel, other } from './bounded-label.js';
import { enterContext, storeContext } from './hold-context.js';
import type { Telemetry } from './telemetry.js';

const spanKinds = {
  send: SpanKind.PRODUCER,
  receive: SpanKind.CLIENT,
  process: SpanKind.CONSUMER,
  settle: SpanKind.CLIENT,
};

/**
 * The most jobs that follow each other in one trace. A job that enqueues its successor would otherwise extend
 * its trace forever, and one sampling decision would cover all of that work.
 */
const maxChainLength = 10;

/** The field of a job's stored trace context that counts the jobs before it in its trace. */
const depthField = 'conclave-depth';
const chainLengthKey = createContextKey('conclave: the number of jobs that led to this context');

/** An operation as defined by the messaging semantic conventions. */
interface Operation extends SpanOptions {
  readonly type: keyof typeof spanKinds;
  readonly name: string;
  /** @default the active context */
  readonly parent?: Context;
}

/** Records spans and metrics for jobs. */
export function observeQueues(telemetry: Telemetry, maxQueues: number): void {
  const queueLabel = boundedLabel(maxQueues);
  /** The job and the producer's span of each delivery, for the `receive` span that returned it. */
  const origins = new WeakMap<object, { readonly id: string; readonly sender: SpanContext | undefined }>();

  const start = (
    { namespace, queue, endpoint }: QueueFacts,
    { type, name, parent, ...options }: Operation,
  ): { readonly span: Span; readonly labels: Attributes } => {
    const destination = queueLabel(queue);
    const labels = {
      'messaging.system': 'conclave',
      'messaging.operation.type': type,
      'messaging.operation.name': name,
      'messaging.destination.name': destination,
    };
    const attributes = {
      ...labels,
      ...options.attributes,
      ...serverAttributes(endpoint),
      'messaging.destination.name': queue,
      'conclave.namespace': namespace,
    };
    const spanOptions = { ...options, kind: spanKinds[type], attributes };
    const spanName = destination === other ? name : `${name} ${destination}`;
    return { span: telemetry.tracer.startSpan(spanName, spanOptions, parent), labels };
  };

  telemetry.onActivity('enqueue', (jobs) => {
    const { ids } = jobs;
    const attributes =
      ids.length === 1 ? { 'messaging.message.id': ids[0] } : { 'messaging.batch.message_count': ids.length };
    const { span, labels } = start(jobs, { type: 'send', name: 'enqueue', attributes });
    propagation.inject(trace.setSpan(context.active(), span), jobs.trace);
    injectChain(context.active(), jobs.trace);
    return {
      span,
      onEnd: (seconds, outcome) => {
        telemetry.instruments.operations.record(seconds, { ...labels, ...outcome });
        telemetry.instruments.sent.add(ids.length, { ...labels, ...outcome });
      },
    };
  });

  telemetry.onActivity('receive', (call) => {
    const { span } = start(call, { type: 'receive', name: 'receive' });
    return {
      span,
      // Records no duration, because waiting for a job would swamp the latency of the other operations.
      onEnd: () => {
        const origin = call.hold && origins.get(call.hold);
        if (origin) span.setAttribute('messaging.message.id', origin.id);
        if (origin?.sender) span.addLink({ context: origin.sender });
      },
    };
  });

  telemetry.onActivity('delivery', (job) => {
    // Do not use the active context, which belongs to the code that started the worker.
    const parent = propagation.extract(ROOT_CONTEXT, job.trace);
    const sender = trace.getSpanContext(parent);
    if (job.hold) origins.set(job.hold, { id: job.id, sender });
    const depth = job.isRepeated ? undefined : chainDepthOf(job.trace);
    const { span, labels } = start(job, {
      type: 'process',
      name: 'process',
      parent,
      root: depth === undefined,
      links: sender ? [{ context: sender }] : [],
      attributes: { 'messaging.message.id': job.id, 'conclave.job.attempt': job.attempt },
    });
    const inner = withChain(trace.setSpan(parent, span), depth ?? 0);
    storeContext(job, inner);
    enterContext(job, inner);
    return {
      span,
      onEnd: (seconds, outcome) => {
        telemetry.instruments.processing.record(seconds, { ...labels, ...outcome });
        // The conventions count at delivery, but only the end knows the `error.type` that alerts select.
        telemetry.instruments.consumed.add(1, { ...labels, ...outcome });
      },
    };
  });

  telemetry.onActivity('settle', (job) => {
    const attributes = { 'messaging.message.id': job.id };
    const { span, labels } = start(job, { type: 'settle', name: job.how, attributes });
    return {
      span,
      onEnd: (seconds, outcome) =>
        telemetry.instruments.operations.record(seconds, { ...labels, ...outcome }),
    };
  });
}

/** Records in a new job's trace context how many jobs led to it. */
function injectChain(producer: Context, trace: Record<string, string>): void {
  const length = producer.getValue(chainLengthKey);
  if (typeof length === 'number') trace[depthField] = String(length);
}

/** Returns the number of jobs before this one in its producer's trace, or undefined if that trace is full. */
function chainDepthOf(trace: Readonly<Record<string, string>>): number | undefined {
  const depth = Number(trace[depthField] ?? 0);
  return depth >= 0 && depth < maxChainLength ? depth : undefined;
}

/** Returns the context for the handler of a job that has `depth` jobs before it in its trace. */
function withChain(handler: Context, depth: number): Context {
  return handler.setValue(chainLengthKey, depth + 1);
}

/** Describes an endpoint with the conventional attributes. The in-memory engine has none. */
function serverAttributes(endpoint: string): Attributes {
  const [, path] = /^unixs?:(?:\/\/)?(.*)$/s.exec(endpoint) ?? [];
  if (path !== undefined) return { 'server.address': path };
  const [, host, port] = /^https?:\/\/\[?(.*?)\]?:(\d+)$/.exec(endpoint) ?? [];
  return host === undefined ? {} : { 'server.address': host, 'server.port': Number(port) };
}
