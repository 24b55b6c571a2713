import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { toText } from '../../../src/base/bytes.js';
import {
  atomically,
  type Conclave,
  type Delivery,
  isConclaveError,
  prefix,
  put,
  UnavailableError,
} from '../../../src/index.js';
import { raftNoOpTxn } from '../../../src/store/model/operations.js';
import { credits } from '../../../src/store/request/throttle.js';
import { World } from '../../../src/testing/index.js';
import { limitThroughput } from '../../support/slow-etcd.js';

let world: World;
let client: Conclave;

beforeEach(async () => {
  world = await World.open({ trace: false });
  world.allowKeys('');
  client = await world.client();
});

afterEach(async () => {
  await world[Symbol.asyncDispose]();
});

/** Resolves with the number of calls for each error code, or for `ok`. */
async function burst(length: number, call: (i: number) => Promise<unknown>): Promise<Record<string, number>> {
  const counts: Record<string, number> = {};
  const count = (outcome: string) => void (counts[outcome] = (counts[outcome] ?? 0) + 1);
  const calls = Array.from({ length }, (_, i) => call(i));
  await Promise.all(
    calls.map((each) =>
      each.then(
        () => count('ok'),
        (error: unknown) => count(isConclaveError(error) ? error.code : String(error)),
      ),
    ),
  );
  return counts;
}

const read = () => client.store.get('k');
const write = (i: number) => client.store.put(`data/${i}`, '');
const stored = async () => (await world.store.get(prefix('data/'), { countOnly: true })).count;

async function timeOf(promise: Promise<unknown>): Promise<number> {
  const startedAt = world.now();
  await world.run(promise);
  return world.now() - startedAt;
}

describe('a burst on a healthy etcd', () => {
  it('sends each read once', async () => {
    limitThroughput(world, client, { serviceMs: 4 });

    expect(await world.run(burst(2_000, read))).toEqual({ ok: 2_000 });

    expect(world.calls(client).filter(({ method }) => method === 'get')).toHaveLength(2_000);
  });

  it.each([
    { name: 'reads', call: read, serviceMs: 8 },
    { name: 'writes', call: write, serviceMs: 32 },
  ])('uses fewer credits while $name are slow', async ({ call, serviceMs }) => {
    limitThroughput(world, client, { serviceMs });

    expect(await world.run(burst(1_000, call))).toEqual({ ok: 1_000 });
  });

  it('uses more credits on a distant etcd, and starts over with the next burst', async () => {
    world.latency(client, { requestMs: 50, replyMs: 50 });

    // The credits double in each round trip.
    for (let i = 0; i < 2; i++) expect(await timeOf(burst(128 + 256 + 512 + 2 * 1_024 + 1, read))).toBe(600);
  });

  it('does not use more credits if that only makes requests queue up', async () => {
    limitThroughput(world, client, { serviceMs: 0.25 });
    const reads = burst(5_000, read);
    await world.advance(500);

    expect(await timeOf(client.health())).toBeLessThanOrEqual((credits.usual + 2) * 0.25);
    await world.run(reads);
  });

  it('does not send a write whose timeoutMs leaves no time for the response', async () => {
    world.latency(client, { requestMs: 50, replyMs: 50 });

    const writes = burst(5_000, (i) => client.store.put(`data/${i}`, '', { timeoutMs: 360 }));

    expect(await world.run(writes)).toEqual({ ok: 896, UNAVAILABLE: 5_000 - 896 });
  });

  it('is sent in call order', async () => {
    world.latency(client, { requestMs: 1, replyMs: 1 });

    await world.run(burst(1_000, (i) => client.store.put('k', `${i}`)));

    expect(toText((await world.store.get('k')).kvs[0]!.value)).toBe('999');
  });

  it('continues if etcd rejects every request', async () => {
    limitThroughput(world, client, { serviceMs: 4 });

    expect(await world.run(burst(2_000, () => client.store.lease.revoke(1n)))).toEqual({ NOT_FOUND: 2_000 });
  });

  it('loses only its requests in flight if the process is paused for longer than the timeout', async () => {
    world.latency(client, { requestMs: 50, replyMs: 50 });
    const cancels = burst(4_000, (i) => client.queue('q').cancel(`${i}`));
    await world.advance(350);

    world.pause(client);
    await world.advance(8_000);
    world.resume(client);

    expect(await world.run(cancels)).toEqual({ ok: 4_000 - credits.max, UNAVAILABLE: credits.max });
  });

  it('needs a receipt only for each credit', async () => {
    world.latency(client, { requestMs: 1, replyMs: 1 });

    await world.run(burst(2_000, (i) => client.counter(`${i}`).set(1)));

    const receipts = await world.store.get(prefix('conclave/did/'), { countOnly: true });
    expect(receipts.count).toBeLessThanOrEqual(credits.max);
  });
});

describe('a burst of reading calls on a slow etcd', () => {
  const cancelAll = () => burst(1_000, (i) => client.queue('q').cancel(`${i}`));
  const failingPut = (options = {}) => client.store.put('k', '', options).catch(() => {});

  async function abortPut(): Promise<void> {
    const controller = new AbortController();
    void failingPut({ signal: controller.signal });
    await world.advance(10);
    controller.abort();
  }

  function losePut(): Promise<unknown> {
    world.dropRequest(client, { method: 'put', isSilent: true });
    return failingPut();
  }

  beforeEach(async () => {
    await client.queue('q').enqueue(0);
    world.latency(client, { requestMs: 300, replyMs: 300 });
  });

  it.each<[string, () => unknown]>([
    ['was aborted', abortPut],
    ['exceeded its own timeoutMs', () => world.run(failingPut({ timeoutMs: 100 }))],
    ['was lost and timed out', () => world.run(losePut())],
    ['was lost and is still pending', () => void losePut()],
    [
      'lost its connection',
      () => {
        world.dropReply(client, { method: 'put' });
        return world.run(failingPut());
      },
    ],
  ])('succeeds after a write that %s, at the cost of one probe', async (_, abandonWrite) => {
    await abandonWrite();

    expect(await world.run(cancelAll())).toEqual({ ok: 1_000 });

    expect(world.calls(client).filter(({ request }) => request === raftNoOpTxn)).toHaveLength(1);
  });

  it('succeeds while writes keep being aborted', async () => {
    const cancels = cancelAll();

    for (let i = 0; i < 30; i++) {
      const controller = new AbortController();
      client.store.commitAlone({ then: [put('k', '')] }, { signal: controller.signal }).catch(() => {});
      await world.advance(300);
      controller.abort();
    }

    expect(await world.run(cancels)).toEqual({ ok: 1_000 });
  });
});

describe('behind a burst', () => {
  /** Every request takes 100 ms, so reads are still waiting after 400 ms, or after a second if there are 12,000. */
  function startBurst(length = 4_000): Promise<unknown> {
    world.latency(client, { requestMs: 50, replyMs: 50 });
    return burst(length, read);
  }

  it('a lock is released, handed over and acquired without delay', async () => {
    const other = await world.client();
    const [mine, theirs] = [await client.mutex('a').acquire(), await other.mutex('b').acquire()];
    const waiting = client.mutex('b').acquire();
    await world.advance(2_000);
    const reads = startBurst();

    expect(await timeOf(mine.release())).toBe(100);
    expect(await timeOf(Promise.all([theirs.release(), waiting]))).toBeLessThanOrEqual(150);
    expect(await timeOf(client.mutex('c').acquire())).toBe(100);
    await world.run(reads);
  });

  it.each([
    ['semaphore', (each: Conclave) => each.semaphore('s', { limit: 1 }).acquire()],
    ['election', (each: Conclave) => each.election('e').campaign('')],
  ])('a %s is handed over without delay, even after an unrelated write', async (_, acquire) => {
    const held = await acquire(await world.client());
    await client.mutex('opens the session').acquire();
    const reads = startBurst();
    const waiting = acquire(client);
    await world.advance(75);
    await world.store.put('unrelated', '');
    await world.advance(225);

    expect(await timeOf(Promise.all([held.release(), waiting]))).toBe(50);
    await world.run(reads);
  });

  it('atomically determines the outcome of a lost request without delay', async () => {
    await client.store.put('k', '1');
    world.latency(client, { requestMs: 50, replyMs: 50 });
    world.dropRequest(client, { method: 'txn', nth: 2 });
    const committing = atomically(client.store, async (txn) =>
      txn.put('k', (await txn.get('k')) ? '2' : '1'),
    );
    await world.advance(150);
    const reads = startBurst();

    expect(await timeOf(committing)).toBe(150);
    await world.run(reads);
  });

  it.each<[string, number, (job: Delivery) => Promise<void>]>([
    ['ack', 200, (job) => job.ack('result')],
    ['ack with a next job', 300, (job) => job.ack(undefined, { next: client.queue('r').nextJob(0) })],
    ['retry', 200, (job) => job.retry({ delayMs: 0 })],
    ['postpone with a pause', 200, (job) => job.postpone({ delayMs: 1_000, pause: 'queue' })],
  ])('%s settles a job without delay', async (_, ms, settle) => {
    await client.queue('q').enqueue(0, { id: 'a' });
    const job = await client.queue('q').receive();
    const reads = startBurst();

    expect(await timeOf(settle(job))).toBeLessThanOrEqual(ms);
    await world.run(reads);
  });

  it('the client is healthy, and opens and closes a session without delay', async () => {
    const reads = startBurst();

    expect(await world.run(client.health({ timeoutMs: 150 }))).toMatchObject({ connected: true });
    expect(await timeOf(client.withSession().then((session) => session.close()))).toBe(300);
    await world.run(reads);
  });

  it('a timeoutMs does not restart, and the write is never sent', async () => {
    const reads = startBurst(12_000);

    const failing = client.store.put('data/late', '', { timeoutMs: 1_000 }).catch(String);

    expect(await timeOf(failing)).toBe(1_000);
    expect(await failing).toMatch(/^UnavailableError: .*timeoutMs/);
    await world.run(reads);
    expect(await stored()).toBe(0);
  });

  it('an aborted write rejects immediately, and is never sent', async () => {
    const reads = startBurst();
    const controller = new AbortController();
    const aborted = client.store.put('data/late', '', { signal: controller.signal }).catch(String);

    controller.abort('stop');

    expect(await aborted).toBe('stop');
    await world.run(reads);
    expect(await stored()).toBe(0);
  });

  it('closing the client rejects the waiting calls', async () => {
    const reads = startBurst();

    await world.run(client.close());

    expect(await reads).toEqual({ CLOSED: 4_000 });
  });
});

describe('a burst in an outage', () => {
  it('fails after one timeout, and only the writes that were sent are unknown', async () => {
    world.partition(client, { blocks: 'replies' });

    const writes = burst(1_000, write);

    expect(await timeOf(writes)).toBe(5_000);
    expect(await writes).toEqual({ OUTCOME_UNKNOWN: credits.initial, UNAVAILABLE: 1_000 - credits.initial });
    world.heal(client);
    await world.run(read());
    expect(await stored()).toBe(credits.initial);
  });

  it('fails one timeout after the last response', async () => {
    world.latency(client, { requestMs: 400, replyMs: 400 });
    const cancels = burst(2_000, (i) => client.queue('q').cancel(`${i}`));
    await world.advance(6_400);

    world.partition(client);

    expect(await timeOf(cancels)).toBe(5_000);
    expect(Object.keys(await cancels)).toEqual(['ok', 'UNAVAILABLE']);
    world.heal(client);
  });

  it('fails after one timeout if writes hang while health checks succeed', async () => {
    for (let i = 0; i < 1_000; i++) world.dropRequest(client, { method: 'put', isSilent: true });
    const writes = burst(1_000, write);

    for (let i = 0; i < 5; i++) {
      expect(await client.health()).toMatchObject({ connected: true });
      await world.advance(1_000);
    }

    expect(await timeOf(writes)).toBe(0);
  });

  it('does not keep a call pending whose writes hang while reads succeed', async () => {
    await client.queue('q').enqueue(0);
    world.latency(client, { requestMs: 300, replyMs: 300 });
    for (let i = 0; i < 100; i++) world.dropRequest(client, { method: 'txn', isSilent: true });
    const enqueuing = client.queue('q').enqueue(1).catch(String);
    await world.advance(1);
    const reads = burst(1_500, read);

    expect(await timeOf(enqueuing)).toBeLessThanOrEqual(10_000);
    expect(await enqueuing).toMatch(/^OutcomeUnknownError/);
    expect(await world.run(reads)).toEqual({ ok: 1_500 });
    world.mend();
  });

  it.each([
    ['writes', write],
    ['reads', read],
  ])('fails over as fast as a lone call if %s use all credits on a frozen member', async (_, call) => {
    await client.queue('q').enqueue(0);
    world.latency(client, { requestMs: 1, replyMs: 1 });
    await world.advance(3_000);
    world.silence(client.store.endpoint);
    const calls = burst(200, call);

    expect(await timeOf(Promise.all([read(), client.queue('q').enqueue(1)]))).toBeLessThanOrEqual(1_010);
    await world.run(calls);
    world.mend();
  });

  it('determines the outcomes of all writes in flight after the session has ended', async () => {
    await client.counter('opens the session').add();
    world.latency(client, { requestMs: 1, replyMs: 1 });
    for (let i = 0; i < 2; i++) world.dropReply(client, { method: 'txn' }); // the first call, and a batch
    const enqueues = burst(400, (i) => client.queue(`${i}`).enqueue(0));
    await world.advance(1);

    for (const id of (await world.store.lease.list()).leases) await world.store.lease.revoke(id);

    expect(await world.run(enqueues)).toEqual({ ok: 400 });
    const { kvs } = await world.store.get(prefix('conclave/queue/'), { keysOnly: true });
    expect(kvs.filter(({ key }) => toText(key).includes('/job/'))).toHaveLength(400);
  });
});

it.each([
  ['atomically', (callback: () => Promise<never>) => client.atomically(callback)],
  ['update', (callback: () => Promise<never>) => client.config('c', { fallback: 0 }).update(callback)],
])('%s rethrows the outage error of its callback unchanged', async (_, call) => {
  const error = new UnavailableError('get "k": no response');

  await expect(world.run<unknown>(call(() => Promise.reject(error)))).rejects.toBe(error);
});
