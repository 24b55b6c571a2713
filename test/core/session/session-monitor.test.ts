import { setImmediate as settled } from 'node:timers/promises';
import { afterEach, beforeEach, expect, it } from 'vitest';

import { Conclave } from '../../../src/client/conclave.js';
import { Engine } from '../../../src/transport/memory/engine.js';
import { MemoryTransport } from '../../../src/transport/memory/transport.js';
import { type StreamListener, TransportError, type WatchMessage } from '../../../src/store/transport.js';
import { World } from '../../../src/testing/index.js';
import { ManualRuntime } from '../../support/fixtures/manual-runtime.js';
import { RecordingTransport } from '../../support/rig/recording-transport.js';

let runtime: ManualRuntime;
let engine: Engine;
let transport: RecordingTransport;
let holder: Conclave;
let other: Conclave;
/** The listener of the holder's latest watch stream. */
let watching: StreamListener<WatchMessage>;

beforeEach(() => {
  runtime = new ManualRuntime();
  engine = new Engine({ runtime });
  transport = new RecordingTransport(new MemoryTransport(engine));
  const watchStream = transport.watchStream.bind(transport);
  transport.watchStream = (endpoint, listener) => watchStream(endpoint, (watching = listener));
  holder = Conclave.over(transport, { runtime });
  other = Conclave.over(new MemoryTransport(engine), { runtime });
});

afterEach(async () => {
  await Promise.all([holder.close(), other.close()]);
  engine.close();
});

async function pass(ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += 50) {
    runtime.advance(50);
    await settled();
  }
}

it('a session whose watch was temporarily denied receives events immediately once access is restored', async () => {
  const hold = await holder.mutex('m').acquire();
  const denied = new TransportError('permission-denied', 'etcdserver: permission denied');
  transport.onCall = () => {
    throw denied;
  };
  watching.ended(denied);
  await pass(1_000);

  transport.onCall = () => {};
  await pass(16_000); // one periodic resync

  await other.forceRelease('mutex', 'm', { reason: 'x' });
  await settled();
  expect(hold.isHeld()).toBe(false);
});

it('a compaction that overlaps the periodic resync leaves one watch', async () => {
  await using world = await World.open();
  const client = await world.client();
  const session = await client.withSession();
  await world.advance(14_700);
  world.delayReply(client, { method: 'txn', ms: 1_000 });
  world.compactUnderWatches(client);
  await world.advance(5_000);
  expect(world.watches(client)).toHaveLength(1);

  await world.run(session.close());
  await world.settle();
  expect(world.watches(client)).toEqual([]);
});
