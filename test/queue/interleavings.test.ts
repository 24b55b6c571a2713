import { describe, expect, it } from 'vitest';
import { type Conclave, type Delivery, isConclaveError } from '../../src/index.js';
import { type RequestTo, World } from '../../src/testing/index.js';
import { networkFaults } from '../lock/wait-queues.js';
import * as requests from './requests.js';
import { leftoverKeys } from './stored.js';

type Txn = RequestTo<'txn'>;
type TxnMatcher = (request: Txn) => boolean;

const kinds: readonly (readonly [string, TxnMatcher])[] = [
  ['a read', requests.isRead],
  ['an enqueue', requests.isEnqueue],
  ['a claim', requests.isClaim],
  ['a worker that joins the wait queue', requests.isWorkerTicketCreation],
  ['a settlement', requests.isSettlement],
  ['the promotion of a delayed job', requests.isPromotion],
  ['a group that is filled', requests.isFill],
  ['a cancel', requests.isCancel],
  ['a pause', requests.isPause],
];

const values = ['plain', 'fails', 'returned', 'later', 'g1', 'g2', 'urgent'];

/** Takes jobs through every state transition once. Calls that fail or have an unknown outcome are retried. */
class JobLifecycle {
  /** The values whose `ack` resolved. Values whose `ack` had an unknown outcome are in `unknown`. */
  readonly done: unknown[] = [];
  readonly unknown: unknown[] = [];
  readonly #world: World;
  #errors = 0;
  readonly #stop = new AbortController();
  readonly #attempts = new Map<unknown, number>();

  constructor(world: World) {
    this.#world = world;
  }

  async produce(client: Conclave): Promise<void> {
    const queue = client.queue('q');
    const put = (value: string, options: object = {}): Promise<void> =>
      persist(() => queue.enqueue(value, { id: value, backoff: { minMs: 100 }, ...options }));
    await put('plain');
    await put('fails');
    await put('returned');
    await put('later', { runAt: 1_700_000_000_000 + this.#world.now() + 2_000 });
    await put('g1', { group: 'g' });
    await put('g2', { group: 'g' });
    await put('urgent', { priority: 5 });
    await put('cancelled', { runAt: 1_700_000_000_000 + this.#world.now() + 50_000 });
    await persist(() => queue.pause());
    await persist(() => queue.cancel('cancelled'));
    await persist(() => queue.resume());
  }

  async work(client: Conclave): Promise<void> {
    const queue = client.queue('q');
    while (!this.#stop.signal.aborted) {
      const delivery = await queue.receive({ signal: this.#stop.signal }).catch((error: unknown) => {
        if (!this.#stop.signal.aborted && ++this.#errors > 100) throw error;
        return undefined;
      });
      if (delivery) await this.#handle(delivery).catch(() => {});
    }
  }

  stop(): void {
    this.#stop.abort();
  }

  async #handle(delivery: Delivery): Promise<void> {
    const { value } = delivery;
    const attempt = (this.#attempts.get(value) ?? 0) + 1;
    this.#attempts.set(value, attempt);
    if (value === 'fails' && attempt === 1) return delivery.retry();
    if (value === 'returned' && attempt === 1) return delivery.release();
    await delivery.ack().then(
      () => this.done.push(value),
      (error: unknown) => isConclaveError(error, 'OUTCOME_UNKNOWN') && this.unknown.push(value),
    );
  }
}

async function persist(work: () => Promise<unknown>): Promise<void> {
  for (let i = 0; i < 10; i++) {
    const error = await work().then(
      () => undefined,
      (cause: unknown) => cause ?? 'failed',
    );
    if (error === undefined) return;
  }
  throw new Error('tried ten times');
}

/**
 * Asserts that each job was completed once or has an unknown outcome, that no job remains, and that no
 * delayed request brings one back.
 */
async function expectAllDone(world: World, lifecycle: JobLifecycle, observer: Conclave): Promise<void> {
  await world.advance(60_000);
  expect(await observer.queue('q').inspect()).toMatchObject({
    ...{ ready: 0, delayed: 0, grouped: 0, dead: 0, running: [], isPaused: false },
  });
  expect(lifecycle.done.filter((value, i) => lifecycle.done.indexOf(value) < i)).toEqual([]);
  expect([...new Set([...lifecycle.done, ...lifecycle.unknown])].sort()).toEqual([...values].sort());
  expect(await leftoverKeys(world)).toEqual([]);
}

describe.each(kinds)('%s', (_, where) => {
  it.each(networkFaults)('%s', async (_fault, inject) => {
    for (const nth of [1, 2]) {
      await using world = await World.open({ seed: nth, trace: false });
      const client = await world.client({ sessionTtlMs: 12_000 });
      const observer = await world.client();
      const lifecycle = new JobLifecycle(world);
      let seen = 0;
      inject(world, client, { method: 'txn', where: (request) => where(request) && ++seen === nth });
      const working = lifecycle.work(client);

      await world.run(lifecycle.produce(client), { limitMs: 120_000 });
      await expectAllDone(world, lifecycle, observer);

      lifecycle.stop();
      await world.run(working);
    }
  });

  it.each(['before it is executed', 'after it'])('whose session ends %s', async (when) => {
    for (const nth of [1, 2]) {
      await using world = await World.open({ seed: nth, trace: false });
      const client = await world.client({ sessionTtlMs: 12_000 });
      const observer = await world.client();
      const lifecycle = new JobLifecycle(world);
      let seen = 0;
      const inject = (request: Txn): boolean => {
        if (!where(request) || ++seen !== nth) return false;
        if (when === 'after it') queueMicrotask(() => void world.expireSession(client).catch(() => {}));
        else void world.expireSession(client).catch(() => {});
        return true;
      };
      world.delayReply(client, { method: 'txn', where: inject, ms: 50 });
      const working = lifecycle.work(client);

      await world.run(lifecycle.produce(client), { limitMs: 120_000 });
      await expectAllDone(world, lifecycle, observer);

      lifecycle.stop();
      await world.run(working);
    }
  });

  it('survives a temporary partition or process pause', async () => {
    for (const mode of ['partition', 'pause'] as const) {
      await using world = await World.open({ trace: false });
      const client = await world.client({ sessionTtlMs: 12_000 });
      const observer = await world.client();
      const lifecycle = new JobLifecycle(world);
      const inject = (request: Txn): boolean => {
        if (!where(request)) return false;
        world[mode](client);
        return true;
      };
      world.delayReply(client, { method: 'txn', where: inject, ms: 1 });
      const working = lifecycle.work(client);
      const producing = lifecycle.produce(client);
      await world.advance(10_000);
      await world.advance(10_000);
      if (mode === 'pause') world.resume(client);
      else world.heal(client);

      await world.run(producing, { limitMs: 120_000 });
      await expectAllDone(world, lifecycle, observer);

      lifecycle.stop();
      await world.run(working);
    }
  });
});
