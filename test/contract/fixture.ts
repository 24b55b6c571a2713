import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect } from 'vitest';
import { toText } from '../../src/base/bytes.js';
import type { Runtime, Timer } from '../../src/base/runtime.js';
import { Conclave } from '../../src/client/conclave.js';
import { prefix } from '../../src/store/model/operations.js';
import type { Transport } from '../../src/store/transport.js';
import { PeerRuntime } from '../../src/testing/peer-runtime.js';
import { Random } from '../../src/testing/random.js';
import { VirtualClock } from '../../src/testing/virtual-clock.js';
import { Tap } from './tap.js';

export interface Backend {
  /** Returns a transport to the store, which the fixture does not close. */
  readonly transport: (runtime: Runtime) => Transport;
  /** Lets a little real time pass. */
  readonly pause: () => Promise<unknown>;
  /** How long a new watch may take to deliver past events, in real time. */
  readonly watchLagMs: number;
}

export interface Client {
  readonly conclave: Conclave;
  readonly tap: Tap;
}

const sessionTtlMs = 60_000;
/** Longer than the slowest documented recovery, which takes one TTL. */
const hangMs = 150_000;
let fixtureCount = 0;

/**
 * Clients in a namespace of their own. They run in virtual time even on etcd: the clock advances only while
 * no request is in flight, so a minute of waiting is cheap and a busy machine causes no timeout.
 */
export class Fixture {
  readonly #id = ++fixtureCount;
  readonly #backend: Backend;
  readonly #clients: (Client & { readonly runtime: PeerRuntime })[] = [];
  readonly #clock = new VirtualClock(() => this.#untilResponded());
  readonly #expiries = new Map<bigint, Timer>();
  readonly #deleted: string[] = [];
  readonly #transport: Transport;
  /** A client that the test uses to inspect and change keys. */
  readonly operator: Conclave;

  /** Runs `test`, closes all clients, and checks that no session or timer is left. */
  static async run<T>(backend: Backend, label: string, test: (fixture: Fixture) => Promise<T>): Promise<T> {
    const fixture = new Fixture(backend);
    try {
      const result = await test(fixture);
      await fixture.#checkClosed();
      return result;
    } catch (cause) {
      throw new Error(`${label}: ${String(cause)}`, { cause });
    } finally {
      for (const { runtime } of fixture.#clients) runtime.stop('crashed');
      await Promise.all(fixture.#clients.map(({ conclave }) => conclave.store.close()));
    }
  }

  private constructor(backend: Backend) {
    this.#backend = backend;
    this.#transport = backend.transport(this.#newRuntime(0));
    this.operator = this.client().conclave;
  }

  client(): Client {
    const tap = new Tap(this.#transport, {
      progressTimeoutMs: this.#backend.watchLagMs,
      onLease: (id, ttlSeconds) => this.#expireLater(id, ttlSeconds),
    });
    const runtime = this.#newRuntime(this.#clients.length + 1);
    runtime.afterThisTurn = (callback) => void tap.during(nextTurn().then(callback));
    const namespace = `contract-${String(this.#id).padStart(5, '0')}`;
    const conclave = Conclave.over(tap, { runtime, namespace, sessionTtlMs });
    this.#clients.push({ conclave, tap, runtime });
    return { conclave, tap };
  }

  /** Returns the keys in the namespace, in order. */
  async keys(): Promise<string[]> {
    const { store, namespace } = this.operator;
    const { kvs } = await store.get(prefix(`${namespace}/`), { keysOnly: true });
    return kvs.map(({ key }) => toText(key));
  }

  /** Returns the keys in the namespace that belong to a primitive rather than to a session. */
  async primitiveKeys(): Promise<string[]> {
    return (await this.keys()).filter((key) => !/^[^/]+\/(session|did)\//.test(key));
  }

  async delete(key: string): Promise<void> {
    this.#deleted.push(key);
    await this.operator.store.remove(key);
  }

  /** Revokes the client's sessions, as if they had expired. */
  async loseSession({ tap }: Client): Promise<void> {
    for (const lease of await this.#sessionsOf(tap)) await this.operator.store.lease.revoke(lease);
  }

  /** Resolves after `ms` of virtual time, which passes only in `until`. */
  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#clock.setTimer(ms, resolve));
  }

  /** Runs everything that can run without time passing, or until `isDone`. */
  async settle(isDone: () => boolean = () => false): Promise<void> {
    const { pause, watchLagMs } = this.#backend;
    const isActive = ({ tap }: Client): boolean =>
      tap.isBusy || performance.now() - tap.watchedAt < watchLagMs;
    do await pause();
    while (!isDone() && this.#clients.some(isActive));
  }

  /** Advances time until `promise` settles, and fails if it hangs. */
  async until<T>(description: string, promise: Promise<T>): Promise<T> {
    let isSettled = false;
    const isDone = (): boolean => isSettled;
    void Promise.allSettled([promise]).then(() => (isSettled = true));
    const limit = this.#clock.now() + hangMs;
    await this.settle(isDone);
    while (!isDone() && (await this.#clock.step(limit))) await this.settle(isDone);
    if (!isDone()) throw new Error(`${description} hangs, with the keys ${(await this.keys()).join(', ')}`);
    return promise;
  }

  /** Advances time until `check` passes. */
  async eventually(check: () => Promise<void>): Promise<void> {
    for (let ms = 100; ms < hangMs / 2; ms *= 2) {
      if (
        await check().then(
          () => true,
          () => false,
        )
      )
        return;
      await this.until('sleeping', this.sleep(ms));
    }
    await check();
  }

  /** Makes a lease expire in virtual time, which etcd does not know. */
  #expireLater(id: bigint, ttlSeconds: number): void {
    const expire = (): void => void Promise.allSettled([this.operator.store.lease.revoke(id)]);
    this.#expiries.get(id)?.cancel();
    this.#expiries.set(id, this.#clock.setTimer(ttlSeconds * 1_000, expire));
  }

  async #checkClosed(): Promise<void> {
    const clients = this.#clients.slice(1);
    await this.until('close', Promise.all(clients.map(({ conclave }) => conclave.close())));
    for (const { tap, runtime } of clients) {
      // A client leaves the lease of a lost session to expire.
      const isLost = (id: bigint): boolean => this.#deleted.some((key) => key.endsWith(id.toString(16)));
      expect(
        (await this.#sessionsOf(tap)).filter((id) => !isLost(id)),
        'sessions after close',
      ).toEqual([]);
      expect(runtime.pendingTimers, 'timers after close').toEqual([]);
    }
  }

  async #sessionsOf({ leases }: Tap): Promise<bigint[]> {
    const found = await Promise.all(leases.map((id) => this.operator.store.lease.timeToLive(id)));
    return leases.filter((_id, index) => found[index]?.grantedTtlSeconds === sessionTtlMs / 1_000);
  }

  async #untilResponded(): Promise<void> {
    await nextTurn();
    while (this.#clients.some(({ tap }) => tap.isBusy)) await this.#backend.pause();
  }

  #newRuntime(index: number): PeerRuntime {
    return new PeerRuntime({
      clock: this.#clock,
      random: new Random(index),
      index,
      idBase: this.#id,
      onProbe: () => {},
    });
  }
}
