import { once } from 'node:events';
import { describe, expect, it } from 'vitest';
import type { Conclave, Hold } from '../../../src/index.js';
import { relayOutbox } from '../../../src/integrations/outbox/index.js';
import { World } from '../../../src/testing/index.js';
import { RecordingLogger } from '../../client/logging/recording-logger.js';

type Options = { onError: (error: unknown) => unknown; drainTimeoutMs?: number };
type Start = (client: Conclave, options: Options, work?: (hold: Hold) => unknown) => Promise<void>;

const fail = (): never => {
  throw new Error('no');
};
const lead: Start = (client, options, work = fail) => client.election('e').lead(work, options);
const shards: Start = (client, options, work = fail) =>
  client
    .group('g')
    .shards(1)
    .run((_, hold) => work(hold), options);
const outbox: Start = (client, options) =>
  relayOutbox({ queue: client.queue('q'), name: 'o', read: fail, remove: fail, ...options });
const forever = (): Promise<void> => new Promise(() => {});

async function open(world: World) {
  const logger = new RecordingLogger();
  const warnings = (): string[] => logger.of('warning').map(({ message }) => message);
  const durationOf = async (work: Promise<unknown>): Promise<number> => {
    const start = world.now();
    await world.run(work);
    return Math.round(world.now() - start);
  };
  return { client: await world.client({ logger }), warnings, durationOf };
}

describe.each(Object.entries({ lead, shards, outbox }))('an async onError of %s', (_, start) => {
  it('causes a warning each time it rejects, even with an error that was logged', async () => {
    await using world = await World.open();
    const { client, warnings } = await open(world);
    let calls = 0;
    const onError = async (error: unknown): Promise<void> => {
      calls++;
      throw await Promise.resolve(error);
    };
    void start(client, { onError });
    await world.advance(10_000);

    expect(calls).toBeGreaterThan(1);
    expect(warnings()).toEqual(Array(calls).fill(expect.stringContaining('onError rejected')));
  });

  it.each(['close', 'shutdown'] as const)(
    'that hangs delays no retry, and %s by its timeout',
    async (method) => {
      await using world = await World.open();
      const { client, durationOf } = await open(world);
      let calls = 0;
      void start(client, { onError: () => (calls++, forever()) });
      await world.advance(10_000);

      expect(calls).toBeGreaterThan(1);
      expect(await durationOf(client[method]({ drainTimeoutMs: 2_000 }))).toBe(2_000);
    },
  );

  it.each(['close', 'shutdown'] as const)('can await an unlimited %s and its own call', async (method) => {
    await using world = await World.open();
    const { client } = await open(world);
    let [calls, returns] = [0, 0];
    const onError = async (): Promise<void> => {
      if (++calls > 1) await client[method]({ drainTimeoutMs: Infinity });
      await call.catch(String);
      returns++;
    };
    const call = start(client, { onError });
    await world.advance(10_000);

    expect(returns).toBe(2);
  });
});

it.each(Object.entries({ lead, shards }))(
  'keeps the client open for an error of %s in the drain',
  async (_, start) => {
    await using world = await World.open();
    const { client } = await open(world);
    let isRecorded = false;
    const onError = async (): Promise<void> => {
      await world.sleep(client, 8_000);
      await client.mutex('m').run(() => (isRecorded = true));
    };
    void start(client, { onError }, ({ signal }) => once(signal, 'abort').then(fail));
    await world.advance(10_000);
    await world.run(client.shutdown());

    expect(isRecorded).toBe(true);
  },
);

it.each([
  [3_000, 3_000],
  [Infinity, 60_000],
])("stops waiting for a listener that awaits another caller's shutdown: %d", async (drainTimeoutMs, ms) => {
  await using world = await World.open();
  const { client, warnings, durationOf } = await open(world);
  void lead(client, { drainTimeoutMs, onError: () => world.sleep(client, 500).then(() => shutdown) });
  await world.advance(100);
  const shutdown = client.shutdown({ drainTimeoutMs: Infinity });

  expect(await durationOf(shutdown)).toBe(ms);
  expect(warnings()).toEqual([expect.stringContaining(`onError did not finish within ${ms} ms`)]);
});
