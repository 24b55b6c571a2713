import { hasSubscribers } from 'node:diagnostics_channel';
import { MeterProvider } from '@opentelemetry/sdk-metrics';
import { TracerProvider, NoopSpanProcessor } from '@opentelemetry/sdk-trace';
import { expect, it, vi } from 'vitest';
import { toText } from '../../../src/index.js';
import { contextOf, instrument } from '../../../src/integrations/otel/index.js';
import { World } from '../../../src/testing/index.js';
import { errorMatching } from '../../support/error-matching.js';
import { Observed, Reader } from './observed.js';

it('rejects invalid arguments and a second call', () => {
  expect(() => instrument({ tracer: 1 } as never)).toThrow(errorMatching(TypeError, '"tracer"'));
  expect(() => instrument({ tracerProvider: {} } as never)).toThrow(
    errorMatching(TypeError, 'tracerProvider'),
  );
  expect(() => instrument({ meterProvider: null } as never)).toThrow(
    errorMatching(TypeError, 'meterProvider'),
  );
  expect(() => instrument({ maxQueues: -1 })).toThrow(RangeError);
  expect(() => contextOf(Promise.resolve() as never)).toThrow(errorMatching(TypeError, 'contextOf'));
  const first = instrument();
  first.disable();
  const second = instrument();
  first.disable();
  expect(() => instrument()).toThrow(errorMatching(TypeError, 'disable()'));
  second.disable();
});

it('records and stores nothing once it is disabled', async () => {
  await using seen = await Observed.open();
  seen.instrumentation.disable();
  await seen.client.mutex('m').run(() => seen.queue.enqueue(1, { id: 'x' }));
  const { kvs } = await seen.world.store.get('conclave/queue/mails/job/x');
  expect(toText(kvs[0]!.value)).not.toContain('trace');
  expect([...seen.spans(), ...(await seen.reader.points())]).toEqual([]);
  const names = ['wait', 'hold', 'enqueue', 'delivery', 'settle', 'end'];
  expect(names.filter((name) => hasSubscribers(`conclave:activity:${name}`))).toEqual([]);
});

it('uses the given meter provider', async () => {
  const reader = new Reader();
  await using seen = await Observed.open({ meterProvider: new MeterProvider({ readers: [reader] }) });
  await seen.queue.enqueue(1);
  expect((await reader.points()).map(({ name }) => name)).toContain('messaging.client.sent.messages');
  expect(await seen.reader.points()).toEqual([]);
});

it.each(['onStart', 'onEnd'] as const)('keeps working if %s of a span processor throws', async (method) => {
  const processor = new NoopSpanProcessor();
  const faulty = vi.spyOn(processor, method).mockImplementation(() => {
    throw new Error('a bug');
  });
  await using seen = await Observed.open({
    tracerProvider: new TracerProvider({ spanProcessors: [processor] }),
  });
  await seen.client.mutex('m').run(() => seen.queue.enqueue(1, { id: 'x' }));
  await seen.work(() => 'done');
  expect(await seen.queue.get('x')).toMatchObject({ result: 'done' });
  expect(faulty).toHaveBeenCalled();
});

it('changes neither the requests nor their order', async () => {
  const runScenario = async (): Promise<readonly string[]> => {
    await using world = await World.open({ seed: 1 });
    const task = async (): Promise<void> => {
      const client = await world.client();
      const queue = client.queue('q');
      await client.mutex('m').run(() => queue.enqueue(1));
      await (await queue.receive()).ack(1, { next: queue.nextJob(2) });
    };
    await world.run(Promise.all([task(), task(), task()]));
    return [world.traceHash(), ...world.timeline()];
  };
  const instrumentation = instrument();
  const observed = await runScenario().finally(() => instrumentation.disable());
  expect(observed).toEqual(await runScenario());
});
