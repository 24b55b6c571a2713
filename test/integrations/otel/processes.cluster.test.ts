import { mkdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { connect } from '../../../src/index.js';
import { Consumer } from '../../project/consumer.js';
import { root } from '../../project/program.js';
import { Cluster } from '../../support/rig/cluster.js';

interface Printed {
  readonly traceId: string;
  readonly spanId: string;
  readonly parent?: string;
  readonly links: readonly string[];
}

const consumer = new Consumer();
let cluster: Cluster;

beforeAll(async () => {
  cluster = await Cluster.start();
  await consumer.installPacked();
  // The package works without OpenTelemetry. Creating the links below would fail if it had installed its own
  // copy.
  await consumer.runFirstProgram();
  const scope = 'node_modules/@opentelemetry';
  mkdirSync(join(consumer.folder, scope), { recursive: true });
  for (const name of ['api', 'context-async-hooks', 'core', 'sdk-trace'])
    symlinkSync(join(root, scope, name), join(consumer.folder, scope, name));
}, 180_000);

afterAll(async () => {
  consumer.remove();
  await cluster.dispose();
});

/**
 * Runs `code` in a process that uses the packed package.
 *
 * @returns the spans of the process, by name
 */
async function spansOf(code: string): Promise<Record<string, Printed>> {
  const program = `
    import { context, propagation, trace } from '@opentelemetry/api';
    import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
    import { W3CTraceContextPropagator } from '@opentelemetry/core';
    import { InMemorySpanExporter, TracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace';
    import { connect } from 'conclave';
    import { instrument } from 'conclave/otel';
    const exporter = new InMemorySpanExporter();
    trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }));
    context.setGlobalContextManager(new AsyncLocalStorageContextManager());
    propagation.setGlobalPropagator(new W3CTraceContextPropagator());
    instrument();
    const conclave = await connect({ endpoints: ${JSON.stringify(cluster.endpoints)} });
    const queue = conclave.queue('mails');
    ${code}
    await conclave.close();
    console.log(JSON.stringify(Object.fromEntries(exporter.getFinishedSpans().map((span) => [span.name, {
      ...span.spanContext(), parent: span.parentSpanContext?.spanId, links: span.links.map(({ context }) => context.spanId),
    }]))));`;
  return JSON.parse(await consumer.node('--input-type=module', '-e', program)) as Record<string, Printed>;
}

const sender = `await queue.enqueue({ order: 42 });`;
const worker = `
  const stop = new AbortController();
  await queue.work(() => conclave.mutex('m').run(() => stop.abort()), { signal: stop.signal });`;

it('the trace of a job continues in another process', async () => {
  const { traceId, spanId } = (await spansOf(sender))['enqueue mails']!;
  const spans = await spansOf(worker);
  const child = { traceId, parent: spans['process mails']?.spanId };
  expect(spans).toMatchObject({
    'process mails': { traceId, parent: spanId },
    'wait mutex': child,
    'hold mutex': child,
    'ack mails': child,
  });
});

it('a worker without instrumentation processes a traced job normally and preserves its context for the next attempt', async () => {
  const { traceId, spanId } = (await spansOf(sender))['enqueue mails']!;
  await using plain = await connect({ endpoints: cluster.endpoints });
  const queue = plain.queue('mails');
  const job = await queue.receive();
  expect(job.value).toEqual({ order: 42 });
  await job.retry({ delayMs: 0 });
  const again = (await spansOf(worker))['process mails'];
  expect(again?.links).toEqual([spanId]);
  expect(again?.traceId).not.toBe(traceId);

  await spansOf(sender);
  await (await queue.receive()).fail('no');
  expect(await queue.deadLetters.retryAll()).toBe(1);
  const last = await queue.receive();
  await last.ack('done');
  expect(await queue.waitFor(last.id)).toMatchObject({ result: 'done' });
});
