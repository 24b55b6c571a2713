import { setTimeout as delay } from 'node:timers/promises';
import type { Calls, Method, Transport, WatchCommand } from '../../../src/store/transport.js';
import { TransportError } from '../../../src/store/transport.js';
import { differencesOf, type KnownDifferences } from './known-differences.js';
import { comparable, plain } from './plain.js';
import { Side, timeoutMs } from './side.js';

const maxReadsInFlight = 64;

/** Counts what a run compared. A run proves nothing about an error or event that it never saw. */
export interface Tally {
  responses: number;
  watchEvents: number;
  /** The number of rejections, by server error message. */
  readonly rejections: Map<string, number>;
}

/** The engine and the server disagreed. The message describes the difference and how to reproduce it. */
export class Difference extends Error {
  override readonly name = 'Difference';
}

/** Sends each request to an engine and to a server, and compares the responses. */
export class Comparison {
  readonly engine: Side;
  readonly server: Side;
  readonly tally: Tally = { responses: 0, watchEvents: 0, rejections: new Map() };
  differences: KnownDifferences = differencesOf('');
  /** The index of the current operation, for error messages. */
  index = 0;
  readonly #replay: string;
  /** The read comparisons in flight. Reads do not wait for each other. */
  #reads: Promise<void>[] = [];

  /** `replay` is the command that reproduces a difference. */
  constructor(engine: Transport, server: Transport, replay: string) {
    this.engine = new Side(engine);
    this.server = new Side(server);
    this.#replay = replay;
  }

  /** Looks up the known differences for the server's version. */
  async begin(): Promise<void> {
    const status = await this.server.call('status', {});
    if (status instanceof TransportError) throw status;
    this.differences = differencesOf(status.version);
    if (this.differences.alwaysReportsProgress) for (const { log } of this.sides) log.omitsProgress = true;
  }

  get sides(): readonly Side[] {
    return [this.engine, this.server];
  }

  /**
   * Compares a read concurrently with other reads. The engine responds before anything else is sent to it.
   */
  async read<M extends Method>(method: M, request: Calls[M]['request']): Promise<void> {
    const index = this.index;
    const expected = await this.engine.call(method, request);
    const comparison = this.server
      .call(method, request)
      .then((actual) => this.compareResponses(index, method, request, expected, actual));
    comparison.catch(() => {}); // awaited later
    this.#reads.push(comparison);
    if (this.#reads.length >= maxReadsInFlight) await this.finishReads();
  }

  /** Compares a write. It waits for pending reads first, so that both sides are in the same state. */
  async write<M extends Method>(
    method: M,
    request: Calls[M]['request'],
  ): Promise<Calls[M]['response'] | TransportError> {
    await this.finishReads();
    const expected = await this.engine.call(method, request);
    this.compareResponses(this.index, method, request, expected, await this.server.call(method, request));
    return expected;
  }

  async finishReads(): Promise<void> {
    const reads = this.#reads;
    this.#reads = [];
    await Promise.all(reads);
  }

  /**
   * Sends a command to both sides and waits for the response, which carries either the given watch id or -1.
   */
  async command(command: WatchCommand, watchId: bigint): Promise<void> {
    const sizes = (side: Side): number => side.log.lines(watchId).length + side.log.lines(-1n).length;
    const before = sizes(this.server);
    for (const side of this.sides) side.watch.send(command);
    await this.until(plain(command), () => sizes(this.server) > before);
    this.#compareLogs(plain(command), { finished: false });
  }

  /**
   * Waits until the server has caught up with the engine, then checks that both delivered the same messages.
   */
  async settle(): Promise<void> {
    await this.finishReads();
    const { log: expected } = this.engine;
    const { log: actual } = this.server;
    await this.until('watch events', () =>
      expected.watchIds.every((id) => actual.lines(id).length >= expected.lines(id).length),
    );
    this.#compareLogs('watch events', { finished: true });
  }

  async close(): Promise<void> {
    await Promise.allSettled(this.#reads);
    for (const side of this.sides) side.close();
  }

  #compareLogs(description: string, { finished }: { finished: boolean }): void {
    for (const id of new Set([...this.engine.log.watchIds, ...this.server.log.watchIds])) {
      const expected = this.engine.log.lines(id);
      const actual = this.server.log.lines(id);
      // The server may lag, but it must not differ.
      const length = finished ? expected.length : Math.min(expected.length, actual.length);
      if (finished) this.tally.watchEvents += expected.filter((line) => line.startsWith('event')).length;
      this.compare(
        this.index,
        `${description}, watch ${id}`,
        expected.slice(0, length),
        finished ? actual : actual.slice(0, length),
      );
    }
    this.compare(this.index, 'order of events', this.engine.log.problems, []);
    this.compare(this.index, 'order of events', [], this.server.log.problems);
    if (finished) for (const side of this.sides) side.log.clear();
  }

  async until(description: string, condition: () => boolean): Promise<void> {
    const deadline = performance.now() + timeoutMs;
    for (let pause = 0; !condition(); pause = Math.min(pause + 1, 10)) {
      if (performance.now() > deadline) {
        this.#compareLogs(description, { finished: true });
        throw this.#difference(this.index, description, 'a response', `none in ${timeoutMs} ms`);
      }
      await delay(pause);
    }
  }

  compareResponses<M extends Method>(
    index: number,
    method: M,
    request: Calls[M]['request'],
    expected: Calls[M]['response'] | TransportError,
    actual: Calls[M]['response'] | TransportError,
  ): void {
    this.tally.responses++;
    if (expected instanceof TransportError) increment(this.tally.rejections, expected.detail);
    const areRejected = [expected, actual].every((response) => response instanceof TransportError);
    if (method === 'txn' && areRejected && this.differences.checksInOrder) return;
    const description = `${method} ${plain(request)}`;
    const { differences } = this;
    this.compare(
      index,
      description,
      comparable(request, expected, differences),
      comparable(request, actual, differences),
    );
  }

  compare(index: number, description: string, expected: unknown, actual: unknown): void {
    const [fromEngine, fromServer] = [plain(expected), plain(actual)];
    if (fromEngine !== fromServer) throw this.#difference(index, description, fromEngine, fromServer);
  }

  #difference(index: number, description: string, fromEngine: string, fromServer: string): Difference {
    return new Difference(
      [
        `operation ${index}: ${description}`,
        `engine: ${fromEngine}`,
        `server: ${fromServer}`,
        `replay: ${this.#replay}`,
      ].join('\n'),
    );
  }
}

function increment(counts: Map<string, number>, key: string): void {
  counts.set(key, (counts.get(key) ?? 0) + 1);
}
