import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, expect } from 'vitest';
import { systemRuntime } from '../../src/base/runtime.js';
import { Conclave } from '../../src/client/conclave.js';
import type { NameOrPath } from '../../src/index.js';
import { prefix } from '../../src/store/model/operations.js';
import type { Backend } from '../store/contract.js';
import { eventually } from '../support/eventually.js';

/** Long enough that no session expires during a test. */
const sessionTtlMs = 60_000;

/** A backend with simulated processes, each of which has its own connection and session. */
export class Harness {
  readonly #start: () => Promise<Backend>;
  #backend: Backend | undefined;
  readonly #opened: Conclave[] = [];

  /** Creates a harness that opens before the tests of the current `describe` and closes after them. */
  static on(start: () => Promise<Backend>): Harness {
    const harness = new Harness(start);
    beforeAll(() => harness.#open());
    afterAll(() => harness.#close());
    return harness;
  }

  private constructor(start: () => Promise<Backend>) {
    this.#start = start;
  }

  get one(): Conclave {
    return this.#opened[0]!;
  }

  get other(): Conclave {
    return this.#opened[1]!;
  }

  /** Opens an extra client, for tests that close their client. */
  another(): Conclave {
    const conclave = Conclave.over(this.#backend!.transport(), { runtime: systemRuntime, sessionTtlMs });
    this.#opened.push(conclave);
    return conclave;
  }

  async keysBelow(start: string): Promise<string[]> {
    const { kvs } = await this.one.store.get(prefix(start));
    return kvs.map(({ key }) => Buffer.from(key).toString());
  }

  async #open(): Promise<void> {
    this.#backend = await this.#start();
    this.another();
    this.another();
  }

  async #close(): Promise<void> {
    await Promise.all(this.#opened.map((conclave) => conclave.close()));
    await this.#backend?.[Symbol.asyncDispose]();
  }
}

/** The ways to identify a lock. Each call returns an unused name or path. */
export const places: readonly (readonly [string, () => NameOrPath])[] = [
  ['with a name', () => `a/${randomUUID()}`],
  ['with a path', () => ({ path: `/shared/${randomUUID()}` })],
];

/** Resolves once `count` returns `wanted`. */
export async function until(count: () => Promise<number>, wanted: number): Promise<void> {
  await eventually(async () => expect(await count()).toBe(wanted));
}

/** Records the order in which promises resolve. */
export class Order {
  readonly seen: string[] = [];

  record<T>(description: string, promise: Promise<T>): Promise<T> {
    promise.then(
      () => this.seen.push(description),
      () => {},
    );
    return promise;
  }
}
