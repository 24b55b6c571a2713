import { type Context, createContextKey } from '@opentelemetry/api';

/**
 * The most jobs that follow each other in one trace. A job that enqueues its successor would otherwise extend
 * its trace forever, and one sampling decision would cover all of that work.
 */
const maxChainLength = 10;

/** The field of a job's stored trace context that counts the jobs before it in its trace. */
const field = 'conclave-depth';
const lengthKey = createContextKey('conclave: the number of jobs that led to this context');

/** Records in a new job's trace context how many jobs led to it. */
export function injectChain(producer: Context, trace: Record<string, string>): void {
  const length = producer.getValue(lengthKey);
  if (typeof length === 'number') trace[field] = String(length);
}

/** Returns the number of jobs before this one in its producer's trace, or undefined if that trace is full. */
export function chainDepthOf(trace: Readonly<Record<string, string>>): number | undefined {
  const depth = Number(trace[field] ?? 0);
  return depth >= 0 && depth < maxChainLength ? depth : undefined;
}

/** Returns the context for the handler of a job that has `depth` jobs before it in its trace. */
export function withChain(handler: Context, depth: number): Context {
  return handler.setValue(lengthKey, depth + 1);
}
