import { afterEach, beforeEach, expect, it } from 'vitest';
import type { Conclave, ConclaveError } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';

let world: World;
let client: Conclave;

beforeEach(async () => {
  world = await World.open({ trace: false });
  world.allowKeys('conclave/');
  client = await world.client({ dialTimeoutMs: 60_000 });
});

afterEach(async () => {
  world.heal(client);
  await world[Symbol.asyncDispose]();
});

const enqueue = (id: string, signal?: AbortSignal) => client.queue('mails').enqueue(0, { id, signal });
const ready = async () => (await world.run(client.queue('mails').inspect())).ready;

/** Resolves with the error and the time that the call took. */
function failureOf(call: Promise<unknown>): Promise<{ error: ConclaveError; tookMs: number }> {
  const calledAt = world.now();
  return call.then(
    () => Promise.reject(new Error('the call succeeded')),
    (error: unknown) => ({ error: error as ConclaveError, tookMs: world.now() - calledAt }),
  );
}

it.each([15_000, 300_000])(
  'fails as not applied after dialTimeoutMs, with a TTL of %d ms',
  async (sessionTtlMs) => {
    client = await world.client({ dialTimeoutMs: 60_000, sessionTtlMs });
    await enqueue('before');
    world.partition(client, { refuses: true });

    // The last two share a transaction, which is still retried when the first of them times out.
    const failures = [];
    for (const delayMs of [0, 1_000, 30_000]) {
      await world.advance(delayMs);
      failures.push(failureOf(enqueue(`${delayMs}`)));
    }

    for (const { error, tookMs } of await world.run(Promise.all(failures), { limitMs: 120_000 })) {
      expect(error.code).toBe('UNAVAILABLE');
      expect(error.message).toMatch(/^queue "mails": enqueue: .*connection refused/);
      expect(tookMs).toBeGreaterThanOrEqual(60_000);
      expect(tookMs).toBeLessThanOrEqual(61_000);
    }
    world.heal(client);
    expect(await ready()).toBe(1);
  },
);

it('is not sent after an abort', async () => {
  await enqueue('before');
  world.partition(client, { refuses: true });
  const controller = new AbortController();
  const aborted = failureOf(enqueue('aborted', controller.signal));
  await world.advance(1_000);

  controller.abort();
  world.heal(client);

  await aborted;
  await world.advance(5_000);
  expect(await ready()).toBe(1);
});

it('does not delay closing the client', async () => {
  client = await world.client({ dialTimeoutMs: 60_000, sessionTtlMs: 60_000 });
  await enqueue('before');
  world.partition(client, { refuses: true });
  const failure = failureOf(enqueue('during'));
  await world.advance(1_000);

  const closing = client.close();

  const { error, tookMs } = await world.run(failure);
  expect(error.code).toBe('CLOSED');
  expect(tookMs).toBeLessThanOrEqual(1_500);
  world.heal(client);
  await world.run(closing);
});

it('waits only one request timeout for the response to a request that was sent', async () => {
  await enqueue('before');
  world.dropReply(client, { method: 'txn', isSilent: true });
  const startedAt = world.now();

  expect(await world.run(enqueue('lost'))).toEqual({ id: 'lost', created: true });

  expect(world.now() - startedAt).toBe(5_000);
});

it('does not resend a job that was applied just before a restart that ends the session', async () => {
  await enqueue('before');
  world.latency(client, { requestMs: 1, replyMs: 1 });
  world.dropReply(client, { method: 'txn' });
  const enqueuing = client.queue('mails').enqueue('without an id');
  await world.advance(2);

  world.partition(client, { refuses: true });
  await world.advance(30_000);
  world.heal(client);

  expect(await world.run(enqueuing)).toMatchObject({ created: true });
  expect(await ready()).toBe(2);
});

it.each([40_000, 10_000])(
  'outlasts an outage of %d ms that starts while the session is opened',
  async (outageMs) => {
    let isFirst = true;
    world.onProbe('session.granted', () => {
      if (isFirst) world.partition(client, { refuses: true });
      isFirst = false;
    });
    const enqueuing = enqueue('first');
    enqueuing.catch(() => {});

    await world.advance(outageMs);
    world.heal(client);

    expect(await world.run(enqueuing)).toMatchObject({ created: true });
  },
);

it('times out each call of a steady stream after dialTimeoutMs', async () => {
  client = await world.client({ dialTimeoutMs: 5_000, sessionTtlMs: 60_000 });
  await enqueue('before');
  world.partition(client, { refuses: true });

  const failures = [];
  for (let i = 0; i < 80; i++) {
    failures.push(failureOf(enqueue(`${i}`)));
    await world.advance(250);
  }

  const times = (await world.run(Promise.all(failures))).map(({ tookMs }) => tookMs);
  expect(Math.min(...times)).toBeGreaterThanOrEqual(5_000);
  expect(Math.max(...times)).toBeLessThanOrEqual(5_000 + 1_000); // the longest backoff of a request
});
