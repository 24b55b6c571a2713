import {
  type Attributes,
  type Context,
  context,
  propagation,
  ROOT_CONTEXT,
  type Span,
  SpanKind,
  type SpanOptions,
  trace,
} from '@opentelemetry/api';
import type { QueueFacts } from '../base/activity.js';
import { boundedLabel } from './bounded-label.js';
import { enterContext, storeContext } from './hold-context.js';
import type { Telemetry } from './telemetry.js';

const spanKinds = { send: SpanKind.PRODUCER, process: SpanKind.CONSUMER, settle: SpanKind.CLIENT };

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

  const start = (
    { namespace, queue }: QueueFacts,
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
      'messaging.destination.name': queue,
      'conclave.namespace': namespace,
    };
    const spanOptions = { ...options, kind: spanKinds[type], attributes };
    return { span: telemetry.tracer.startSpan(`${name} ${destination}`, spanOptions, parent), labels };
  };

  telemetry.onActivity('enqueue', (jobs) => {
    const { ids } = jobs;
    const attributes =
      ids.length === 1 ? { 'messaging.message.id': ids[0] } : { 'messaging.batch.message_count': ids.length };
    const { span, labels } = start(jobs, { type: 'send', name: 'enqueue', attributes });
    propagation.inject(trace.setSpan(context.active(), span), jobs.trace);
    return {
      span,
      onEnd: (seconds, outcome) => {
        telemetry.instruments.operations.record(seconds, { ...labels, ...outcome });
        telemetry.instruments.sent.add(ids.length, { ...labels, ...outcome });
      },
    };
  });

  telemetry.onActivity('delivery', (job) => {
    // Do not use the active context, which belongs to the code that started the worker.
    const parent = propagation.extract(ROOT_CONTEXT, job.trace);
    const sender = trace.getSpanContext(parent);
    const { span, labels } = start(job, {
      type: 'process',
      name: 'process',
      parent,
      root: job.isRepeated,
      links: sender ? [{ context: sender }] : [],
      attributes: { 'messaging.message.id': job.id, 'conclave.job.attempt': job.attempt },
    });
    const inner = trace.setSpan(parent, span);
    storeContext(job, inner);
    enterContext(job, inner);
    return {
      span,
      onEnd: (seconds, outcome) => {
        telemetry.instruments.processing.record(seconds, { ...labels, ...outcome });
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
