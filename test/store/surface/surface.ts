import { connect, type Conclave, type GetResult, type KeyRange, prefix, toText } from '../../../src/index.js';
import type { Store } from '../../../src/index.js';
import type { Backend } from './backend.js';

/** A client of the backend under test, with a separate key prefix for each test. */
export class Surface {
  #backend: Backend | undefined;
  #conclave: Conclave | undefined;
  #tests = 0;

  async open(start: () => Promise<Backend>): Promise<void> {
    this.#backend = await start();
    this.#conclave = await this.connect();
  }

  async close(): Promise<void> {
    await this.#conclave?.close();
    await this.#backend?.[Symbol.asyncDispose]();
  }

  /** Switches to a new key prefix. Call it before each test. */
  begin(): void {
    this.#tests += 1;
  }

  /** Connects another client. */
  connect(): Promise<Conclave> {
    return connect({ endpoints: this.backend.endpoints, sessionTtlMs: 60_000 });
  }

  get backend(): Backend {
    if (!this.#backend) throw new Error('not open');
    return this.#backend;
  }

  get conclave(): Conclave {
    if (!this.#conclave) throw new Error('not open');
    return this.#conclave;
  }

  get store(): Store {
    return this.conclave.store;
  }

  /** Returns `key` under the current test's prefix. */
  at(key: string): string {
    return `/surface/${this.#tests}/${key}`;
  }

  /** The range of all keys of the current test. */
  get all(): KeyRange {
    return prefix(this.at(''));
  }

  /** Strips the per-test prefix from a key. */
  bare(key: Uint8Array): string {
    return toText(key).replace(this.at(''), '');
  }

  keys({ kvs }: GetResult): string[] {
    return kvs.map(({ key }) => this.bare(key));
  }

  pairs({ kvs }: GetResult): string[] {
    return kvs.map(({ key, value }) => `${this.bare(key)}=${toText(value)}`);
  }

  /** Writes the entries sequentially and returns the revision of each write. */
  async putAll(entries: Readonly<Record<string, string>>): Promise<bigint[]> {
    const revisions: bigint[] = [];
    for (const [key, value] of Object.entries(entries))
      revisions.push((await this.store.put(this.at(key), value)).header.revision);
    return revisions;
  }
}
