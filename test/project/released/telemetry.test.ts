import { channel, subscribe, unsubscribe } from 'node:diagnostics_channel';
import { MeterProvider } from '@opentelemetry/sdk-metrics';
import { TracerProvider, type ReadableSpan } from '@opentelemetry/sdk-trace';
import { beforeAll, expect, it } from 'vitest';
import { Reader } from '../../integrations/otel/observed.js';
import { missingFrom } from './fields.js';
import { current, type Package, type Release, releasesSince } from './released.js';

interface Telemetry {
  readonly metrics: string[];
  readonly spans: string[];
}

/** A World cannot replace its store. The name and the fields of this channel are checked as part of `DiagnosticEvents`. */
const unreachableChannel = 'conclave:other-store';

let currentDiagnostics: string[];
let currentTelemetry: Telemetry;

beforeAll(async () => {
  const channels = new Set(releasesSince().flatMap(([, release]) => channelsOf(release)));
  currentDiagnostics = await diagnosticsOf(current, channels);
  currentTelemetry = await telemetryOf(current);
});

it.each(releasesSince())('the diagnostics channels of %s keep their names and fields', async (_, release) => {
  const channels = new Set(channelsOf(release));
  const before = await diagnosticsOf(release, channels);
  expect(new Set(before.map(firstWord))).toEqual(channels);
  expect(missingFrom(currentDiagnostics, before)).toEqual([]);
});

it.each(releasesSince('eed2243'))(
  'the OpenTelemetry metrics and spans of %s keep their names, units and attributes',
  async (_, release) => {
    // Which of these pages has the table depends on the release.
    const pages = release.page('opentelemetry.md') + release.page('diagnostics.md');
    const [, table = ''] = pages.split(/\| metric \|/i);
    const documented = table.match(/^\|.+?\|/gm)!.flatMap((cell) => cell.match(/\w+(\.\w+)+/g) ?? []);
    const before = await telemetryOf(release);
    expect(new Set(before.metrics.map(firstWord))).toEqual(new Set(documented));
    expect(new Set(before.spans.map(firstWord))).toEqual(
      new Set([
        'wait',
        'hold',
        'enqueue',
        'process',
        'ack',
        'retry',
        'fail',
        'release',
        ...(release.isAtLeast('5411ad2') ? ['receive'] : []),
      ]),
    );
    expect(missingFrom(currentTelemetry.metrics, before.metrics)).toEqual([]);
    expect(missingFrom(currentTelemetry.spans, before.spans)).toEqual([]);
  },
);

function channelsOf(release: Release): string[] {
  const documented = release.page('diagnostics.md').match(/(?<=\| `)conclave:[a-z-]+/g)!;
  return documented.filter((name) => name !== unreachableChannel);
}

function firstWord(text: string): string {
  return text.split(' ')[0]!;
}

/** Lists the fields of the published messages, as in `conclave:lost key:string`. */
async function diagnosticsOf(library: Package, channels: ReadonlySet<string>): Promise<string[]> {
  const seen: string[] = [];
  const record = (message: unknown, name: string | symbol): void => {
    for (const [field, value] of Object.entries(message as object))
      seen.push(`${String(name)} ${field}:${typeof value}`);
  };
  for (const name of channels) subscribe(name, record);
  try {
    await exercise(library);
  } finally {
    for (const name of channels) unsubscribe(name, record);
  }
  return seen;
}

/** Lists each metric with its unit, type and labels, and each span with its kind and attribute types. */
async function telemetryOf(library: Package): Promise<Telemetry> {
  const reader = new Reader();
  const spans: ReadableSpan[] = [];
  const processor = {
    onStart: () => {},
    onEnd: (span: ReadableSpan) => void spans.push(span),
    forceFlush: () => Promise.resolve(),
    shutdown: () => Promise.resolve(),
  };
  const instrumentation = library.load('conclave/otel').instrument({
    meterProvider: new MeterProvider({ readers: [reader] }),
    tracerProvider: new TracerProvider({ spanProcessors: [processor] }),
  });
  try {
    await exercise(library);
    channel(unreachableChannel).publish({ revision: 1n, known: 2n });
  } finally {
    instrumentation.disable();
  }
  return {
    metrics: (await reader.points()).flatMap(({ name, unit, labels, sum }) => [
      `${name} ${unit} ${sum === undefined ? 'counter' : 'histogram'}`,
      ...Object.entries(labels).map(([label, value]) => `${name} ${label}=${String(value)}`),
    ]),
    spans: spans.flatMap(({ name, kind, attributes }) =>
      Object.entries(attributes).map(([key, value]) => `${name} ${kind} ${key}:${typeof value}`),
    ),
  };
}

/** Causes every kind of event that the version publishes. */
async function exercise(library: Package): Promise<void> {
  await using world = await library.load('conclave/testing').World.open({ members: 3 });
  world.allowKeys('conclave/');
  const client = await world.client();
  await client.mutex('m').run(async () => {});
  await client.rwLock('rw').read.run(async () => {});
  await client.semaphore('s', { limit: 1 }).run(async () => {});
  await client.multiLock(['a', 'b']).run(async () => {});
  await (await client.election('e').campaign('me')).resign();

  const limits = client.config('limits', { fallback: 1 });
  await limits.ready();
  await limits.set(2);
  await world.store.put('conclave/config/limits', 'nonsense');

  const queue = client.queue('q');
  await queue.enqueueAll([{ value: 'x' }, { value: 'y' }]);
  await (await world.run(queue.receive())).release();
  await (await world.run(queue.receive())).ack();
  await (await world.run(queue.receive())).fail('no');
  const stop = new AbortController();
  const working = queue.work(() => Promise.reject(new Error('no')), { signal: stop.signal });
  await queue.enqueue('x', { id: 'x', attempts: 2 });
  await world.run(queue.waitFor('x'));
  stop.abort();
  await world.run(working);

  if (Reflect.has(library.load('conclave'), 'jobType')) {
    const typed = client.queue('typed', { types: { mail: library.load('conclave').jobType() } });
    await typed.enqueue({ type: 'mail' }, { group: 'ann' });
    await (await world.run(typed.receive())).fail('no');
  }

  const mutex = client.mutex('limited');
  if (Reflect.has(mutex, 'tryRun')) {
    await mutex.tryRun(() => {});
    const { signal } = await mutex.acquire({ maxHoldMs: 10 });
    await world.advance(10);
    expect(signal.reason).toMatchObject({ code: 'HOLD_LOST' });
    await client.mutex('reserved').tryReserve({ owner: 'run', ttlMs: 60_000 });
    await client.mutex('reserved').unreserve('run');
  }

  await world.advance(1_000); // a concurrent response from the same member would prevent the failover
  world.dropRequest(client, { method: 'get' });
  await world.run(client.store.get('anything'));
  await client.mutex('m').acquire();
  await expect(world.run(client.mutex('m').acquire({ timeoutMs: 10 }))).rejects.toMatchObject({
    code: 'WAIT_TIMEOUT',
  });
  world.pause(client); // past the next renewal
  await world.advance(6_000);
  world.resume(client);
  await world.advance(10_000);
  await world.expireSession(client);
  await world.advance(1_000);

  if (!Reflect.has(client, 'once')) return; // 0.1 has no events for the rest
  const worker = await world.client();
  const retrying = worker.queue('q').work(() => {});
  world.partition(worker, { refuses: true });
  await world.advance(60_000);
  world.heal(worker);
  await world.run(Promise.all([worker.shutdown(), retrying]));
}
