import { MeterProvider } from '@opentelemetry/sdk-metrics';
import { TracerProvider } from '@opentelemetry/sdk-trace';
import { expect, it, vi } from 'vitest';
import { flushTelemetry } from '../../../src/base/flush.js';
import { Conclave } from '../../../src/index.js';
import { instrument } from '../../../src/integrations/otel/index.js';
import { World } from '../../../src/testing/index.js';
import { collectWarnings } from '../../support/warnings.js';

it.each([
  ['fails', () => Promise.reject(new Error('http://ann:secret@otel refused')), 1_000, '//...@otel refused'],
  ['hangs', () => new Promise<void>(() => {}), 5_000, '5000'],
])('warns, and still exports the metrics, if the export of spans %s', async (_, flush, ms, cause) => {
  await using world = await World.open();
  const client = await world.client();
  const warnings = collectWarnings();
  const providers = { tracerProvider: new TracerProvider(), meterProvider: new MeterProvider() };
  vi.spyOn(providers.tracerProvider, 'forceFlush').mockImplementation(flush);
  vi.spyOn(providers.meterProvider, 'forceFlush').mockImplementation(() => world.sleep(client, 1_000));
  const instrumentation = instrument(providers);
  const startedAt = world.now();

  await world
    .run(flushTelemetry(Conclave.contextOf(client).runtime))
    .finally(() => instrumentation.disable());

  expect(world.now() - startedAt).toBe(ms);
  expect(warnings).toEqual([expect.stringContaining(cause)]);
});
