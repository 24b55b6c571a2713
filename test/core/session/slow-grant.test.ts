import { setImmediate as settled } from 'node:timers/promises';
import { afterEach, beforeEach, expect, it } from 'vitest';

import { Conclave } from '../../../src/client/conclave.js';
import { Engine } from '../../../src/transport/memory/engine.js';
import { MemoryTransport } from '../../../src/transport/memory/transport.js';
import { TransportError } from '../../../src/store/transport.js';
import { ManualRuntime } from '../../support/fixtures/manual-runtime.js';
import { RecordingTransport } from '../../support/rig/recording-transport.js';

/** With this TTL, a session that is not renewed is considered lost 2.4 s after its grant was sent. */
const sessionTtlMs = 3_000;
let runtime: ManualRuntime;
let engine: Engine;
let transport: RecordingTransport;
let conclave: Conclave;

beforeEach(() => {
  runtime = new ManualRuntime();
  engine = new Engine({ runtime });
  transport = new RecordingTransport(new MemoryTransport(engine));
  conclave = Conclave.over(transport, { runtime, sessionTtlMs });
});

afterEach(async () => {
  await conclave.close();
  engine.close();
});

it('a session whose grant response arrives late is renewed immediately, before its deadline', async () => {
  transport.onResponse = (method) => {
    if (method === 'leaseGrant') runtime.advance(2_000);
  };
  const session = await conclave.withSession();
  runtime.advance(1);
  await settled();
  runtime.advance(1_000); // a third of the TTL after the response
  expect(session.isValid()).toBe(true);
});

it('a session deadline is not computed from a grant that was never sent', async () => {
  transport.onCall = (method) => {
    if (method !== 'leaseGrant' || transport.calls.length > 1) return;
    runtime.advance(3_000);
    throw new TransportError('unavailable', 'connection refused', { neverSent: true });
  };
  const opening = conclave.withSession();
  await settled();
  runtime.advance(100); // the backoff before the second attempt
  const session = await opening;
  expect(transport.calls.filter((method) => method === 'leaseGrant')).toHaveLength(2);
  expect(session.isValid()).toBe(true);
});

it('a call ends within its timeout, including the backoff between attempts', async () => {
  transport.onCall = () => {
    throw new TransportError('unavailable', 'connection refused', { neverSent: true });
  };
  const ended = conclave.store.get('k', { timeoutMs: 2_000 }).then(
    () => 0,
    () => runtime.now(),
  );
  for (let ms = 0; ms < 4_000; ms += 10) {
    runtime.advance(10);
    await settled();
  }
  expect(await ended).toBe(2_000);
});
