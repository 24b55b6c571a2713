import { type Runtime, systemRuntime } from '../../../src/base/runtime.js';
import { toText } from '../../../src/base/bytes.js';
import { RecipePriorityQueue } from '../../../src/queue/go-recipes/recipe-priority-queue.js';
import { RecipeQueue } from '../../../src/queue/go-recipes/recipe-queue.js';
import { ClientContext } from '../../../src/core/context/client-context.js';
import { prefix } from '../../../src/store/model/operations.js';
import { Store } from '../../../src/store/store.js';
import type { Transport } from '../../../src/store/transport.js';
import type { Peer, RequestTo, World } from '../../../src/testing/index.js';

/** A process that uses the Go-compatible queues. */
export class RecipeClient {
  readonly store: Store;
  readonly context: ClientContext;

  constructor(transport: Transport, runtime: Runtime = systemRuntime, ttlMs = 60_000) {
    this.store = new Store(transport, { runtime });
    const holder = { name: 'test', host: 'here', pid: 1, ns: 'conclave' };
    this.context = new ClientContext(this.store, { runtime, namespace: 'conclave', ttlMs, holder });
  }

  queue(path: string): RecipeQueue {
    return new RecipeQueue(this.context, path);
  }

  priorityQueue(path: string): RecipePriorityQueue {
    return new RecipePriorityQueue(this.context, path);
  }

  /** Opens the session in advance, so that the next request is the one under test. */
  async warm(): Promise<this> {
    await this.context.session();
    return this;
  }

  async keysBelow(start: string): Promise<string[]> {
    return (await this.store.get(prefix(start))).kvs.map(({ key }) => toText(key));
  }

  async close(): Promise<void> {
    await this.context.close();
    await this.store.close();
  }
}

/** A `RecipeClient` in a world, with the peer to inject faults into. It stops when the world is disposed of. */
export interface SimulatedClient extends RecipeClient, AsyncDisposable {
  readonly peer: Peer;
}

export async function simulatedClient(world: World, ttlMs = 15_000): Promise<SimulatedClient> {
  const peer = world.peer();
  const client = await new RecipeClient(peer.transport, peer.runtime, ttlMs).warm();
  return Object.assign(client, { peer, [Symbol.asyncDispose]: () => world.run(client.close()) });
}

/** Awaits a value and decodes it as a string. */
export async function text(value: Promise<Uint8Array>): Promise<string> {
  return toText(await value);
}

type Txn = RequestTo<'txn'>;

/** Matches a request that enqueues an item. */
export const isPut = ({ then }: Txn): boolean =>
  then.some((op) => op.kind === 'put' && toText(op.key).startsWith('q/'));
/** Matches a request that dequeues an item and writes a receipt. */
export const isClaim = ({ then }: Txn): boolean =>
  then.some(({ kind }) => kind === 'remove') && then.some(({ kind }) => kind === 'put');
/** Matches a request that dequeues an item, with or without a receipt. */
export const isRemoval = ({ then }: Txn): boolean => then.some(({ kind }) => kind === 'remove');
