import { put, toRange } from '../../../src/store/model/operations.js';
import type { Calls, Method, Transport, TransportError, WatchCommand } from '../../../src/store/transport.js';
import { Comparison, type Tally } from './comparison.js';
import { Random } from './random.js';
import { RandomOperations, leases } from './random-operations.js';

const maxWatches = 12;

export interface DifferentialOptions {
  readonly engine: Transport;
  readonly server: Transport;
  readonly seed: number;
  readonly operations: number;
}

/**
 * Sends the same random operations to an engine and to a real server, both initially empty, and compares
 * every response, error and watch event.
 *
 * These are not compared: member ids, cluster ids, server-chosen lease ids, raft terms, remaining TTLs, the
 * order of equal sort keys, how watch events are batched into messages, and the known differences between
 * releases.
 * @throws Difference
 */
export async function compareTransports(options: DifferentialOptions): Promise<Tally> {
  return new Differential(options).run();
}

class Differential {
  readonly #count: number;
  readonly #both: Comparison;
  readonly #random: Random;
  readonly #operations: RandomOperations;
  #nextWatchId = 1n;
  #watches: bigint[] = [];

  constructor({ engine, server, seed, operations }: DifferentialOptions) {
    this.#count = operations;
    const environment = `CONCLAVE_DIFF_SEED=${seed} CONCLAVE_DIFF_OPS=${operations}`;
    this.#both = new Comparison(
      engine,
      server,
      `${environment} npx vitest run test/transport/memory/differential.cluster.test.ts`,
    );
    this.#random = new Random(seed);
    this.#operations = new RandomOperations(this.#random);
  }

  async run(): Promise<Tally> {
    try {
      await this.#both.begin();
      for (this.#both.index = 1; this.#both.index <= this.#count; this.#both.index++) await this.#step();
      await this.#both.settle();
      return this.#both.tally;
    } finally {
      await this.#both.close();
    }
  }

  async #step(): Promise<void> {
    const operations = this.#operations;
    switch (
      this.#random.weighted({ put: 300, remove: 70, txn: 220, get: 300, compact: 3, lease: 80, watch: 27 })
    ) {
      case 'put':
        await this.#write('put', operations.put());
        return;
      case 'remove':
        await this.#write('remove', operations.remove());
        return;
      case 'txn':
        await this.#write('txn', operations.txn());
        return;
      case 'get':
        return this.#both.read('get', operations.get());
      case 'compact':
        return this.#compact();
      case 'lease':
        return this.#lease();
      case 'watch':
        return this.#watch();
    }
  }

  async #write<M extends Method>(
    method: M,
    request: Calls[M]['request'],
  ): Promise<Calls[M]['response'] | TransportError> {
    const response = await this.#both.write(method, request);
    if ('header' in response) this.#operations.revision = response.header.revision;
    return response;
  }

  async #compact(): Promise<void> {
    await this.#catchUp(); // the server cancels a watch that lags behind a compaction
    const { compacted, revision } = this.#operations;
    const target = this.#random.chance(0.2)
      ? this.#operations.nearRevision()
      : compacted + BigInt(this.#random.below(Number(revision - compacted) + 1));
    const response = await this.#write('compact', { revision: target, physical: this.#random.chance(0.5) });
    if ('header' in response) this.#operations.compacted = target;
  }

  async #lease(): Promise<void> {
    const id = this.#random.pick(leases);
    switch (
      this.#random.weighted({
        grant: 25,
        anonymous: 10,
        revoke: 15,
        timeToLive: 25,
        list: 10,
        keepAlive: 10,
        status: 5,
      })
    ) {
      case 'grant': {
        // No lease may expire during the run, because time passes only on the server.
        const ttlSeconds = this.#random.pick([3600, 86_400, 9_000_000_000, 9_000_000_001]);
        await this.#write('leaseGrant', { id, ttlSeconds });
        return;
      }
      case 'anonymous':
        return this.#grantAnonymous();
      case 'revoke':
        await this.#write('leaseRevoke', { id });
        return;
      case 'timeToLive':
        return this.#both.read('leaseTimeToLive', { id, keys: this.#random.chance(0.7) });
      case 'list':
        return this.#both.read('leaseList', {});
      case 'keepAlive':
        return this.#keepAlive(id);
      case 'status':
        return this.#both.read('status', {});
    }
  }

  /**
   * Grants a lease whose id and TTL the server chooses, and revokes it immediately so that it cannot expire.
   */
  async #grantAnonymous(): Promise<void> {
    await this.#both.finishReads();
    const request = { id: 0n, ttlSeconds: this.#random.pick([-1, 0, 1, 2, 3, 60]) };
    const expected = await this.#both.engine.call('leaseGrant', request);
    const actual = await this.#both.server.call('leaseGrant', request);
    const ids = [expected, actual].map((response) => ('id' in response ? response.id : 0n));
    this.#both.compareResponses(this.#both.index, 'leaseGrant', request, expected, actual);
    const revoked = await this.#both.engine.call('leaseRevoke', { id: ids[0]! });
    const alsoRevoked = await this.#both.server.call('leaseRevoke', { id: ids[1]! });
    this.#both.compareResponses(this.#both.index, 'leaseRevoke', { id: 0n }, revoked, alsoRevoked);
  }

  async #keepAlive(lease: bigint): Promise<void> {
    await this.#both.finishReads();
    for (const side of this.#both.sides) side.keepAlive.send({ lease });
    await this.#both.until(
      'keep-alive',
      () => this.#both.server.keepAlives.length >= 1 && this.#both.engine.keepAlives.length >= 1,
    );
    const [expected, actual] = [
      this.#both.engine.keepAlives.splice(0),
      this.#both.server.keepAlives.splice(0),
    ];
    this.#both.compare(this.#both.index, `keep-alive of ${lease}`, expected, actual);
  }

  async #watch(): Promise<void> {
    await this.#both.finishReads();
    switch (this.#random.weighted({ create: 10, cancel: 6, again: 1, progress: 4 })) {
      case 'create':
        if (this.#watches.length >= maxWatches) return this.#cancelWatch(this.#watches[0]!);
        return this.#createWatch(this.#nextWatchId++);
      case 'cancel': // sometimes with an id that was never used
        return this.#cancelWatch(this.#random.pick([...this.#watches, this.#nextWatchId + 1000n]));
      case 'again':
        return this.#createWatch(this.#random.pick([...this.#watches, this.#nextWatchId++]));
      case 'progress':
        await this.#catchUp();
        for (const side of this.#both.sides) side.watch.send({ kind: 'progress' });
        return this.#fence();
    }
  }

  async #createWatch(watchId: bigint): Promise<void> {
    const random = this.#random;
    const { losesCompactedRevision, watchesFromNegative } = this.#both.differences;
    const isNegative = random.chance(0.05) && !watchesFromNegative;
    const startRevision = isNegative ? -1n : random.chance(0.4) ? 0n : this.#operations.nearRevision();
    const isNew = !isNegative && !this.#watches.includes(watchId);
    if (isNew && losesCompactedRevision && startRevision === this.#operations.compacted)
      for (const side of this.#both.sides) side.log.ignore(watchId, startRevision);
    const command: WatchCommand = {
      kind: 'create',
      watchId,
      range: this.#operations.range(),
      startRevision,
      prevKv: random.chance(0.4),
      exclude: random.pick([[], [], ['put'], ['delete'], ['put', 'delete']]),
    };
    const known = this.#both.engine.log.lines(watchId).length;
    await this.#both.command(command, isNew ? watchId : -1n);
    if (isNew && this.#both.engine.log.lines(watchId).length > known) this.#watches.push(watchId);
  }

  async #cancelWatch(watchId: bigint): Promise<void> {
    // Canceling a watch drops the events in flight.
    await this.#both.settle();
    const isKnown = this.#watches.includes(watchId);
    this.#watches = this.#watches.filter((id) => id !== watchId);
    if (isKnown) return this.#both.command({ kind: 'cancel', watchId }, watchId);
    for (const side of this.#both.sides) side.watch.send({ kind: 'cancel', watchId });
    return this.#fence();
  }

  /**
   * Waits until the server's watches have caught up. The server syncs all watches that start at an old
   * revision together, every 100 ms. Once a new watch of that kind receives an event, all earlier ones have
   * been synced too.
   */
  async #catchUp(): Promise<void> {
    const watchId = await this.#watchMarker(await this.#mark());
    await this.#forget(watchId);
  }

  /**
   * When this resolves, every earlier command on the stream has received its response or will never receive
   * one.
   */
  async #fence(): Promise<void> {
    const watchId = await this.#watchMarker(0n); // processed after the earlier commands
    await this.#mark(); // the event is delivered after the earlier responses
    await this.#forget(watchId);
  }

  async #mark(): Promise<bigint> {
    const written = await this.#write('put', put('marker', ''));
    if (!('header' in written)) throw new Error('the marker was rejected');
    return written.header.revision;
  }

  async #watchMarker(startRevision: bigint): Promise<bigint> {
    const watchId = this.#nextWatchId++;
    const range = toRange('marker');
    const command = { kind: 'create', watchId, range, startRevision, prevKv: false, exclude: [] } as const;
    for (const { watch } of this.#both.sides) watch.send(command);
    const { log } = this.#both.server;
    await this.#both.until('a marker', () => log.lines(watchId).length > 0);
    return watchId;
  }

  async #forget(watchId: bigint): Promise<void> {
    await this.#both.settle();
    await this.#both.command({ kind: 'cancel', watchId }, watchId);
  }
}
