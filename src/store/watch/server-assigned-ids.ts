import type { StoreContext } from '../request/context.js';
import type { Stream, StreamListener, WatchCommand, WatchMessage } from '../transport.js';
import { noWatchId } from './watch.js';

/** Replaces the id of a watch that was canceled. No watch has this id. */
const canceledId = 0n;

/**
 * A watch stream that translates between the client's ids and the ids that the server assigns, as etcd's gRPC
 * proxy does.
 *
 * The proxy responds to creations in any order, and a response does not identify its request. Commands
 * therefore wait while a creation is in flight.
 */
export class TranslatedWatchStream implements Stream<WatchCommand> {
  readonly #stream: Stream<WatchCommand>;
  readonly #waiting: WatchCommand[] = [];
  readonly #serverIds = new Map<bigint, bigint>();
  readonly #clientIds = new Map<bigint, bigint>();
  /** The client's id of the creation in flight. */
  #creating: bigint | undefined;

  constructor(
    { transport, highWater }: StoreContext,
    endpoint: string,
    listener: StreamListener<WatchMessage>,
  ) {
    this.#stream = transport.watchStream(endpoint, {
      message: (message) => {
        // In a response that the proxy generates, the header has no Raft term, and its revision is the watch's start
        // revision, which the cluster may not have reached.
        const { header } = message;
        listener.message({
          ...message,
          header: header.raftTerm === 0n ? { ...header, ...highWater.latest } : header,
          watchId: message.created ? this.#created(message) : this.#clientIdOf(message),
        });
      },
      ended: (error) => listener.ended(error),
    });
  }

  send(command: WatchCommand): void {
    this.#waiting.push(command);
    this.#sendWaiting();
  }

  close(): void {
    this.#stream.close();
  }

  #sendWaiting(): void {
    while (this.#creating === undefined) {
      const command = this.#waiting.shift();
      if (!command) return;
      if (command.kind === 'create') this.#creating = command.watchId;
      if (command.kind === 'cancel') this.#cancel(command.watchId);
      else this.#stream.send(command);
    }
  }

  #cancel(clientId: bigint): void {
    const watchId = this.#serverIds.get(clientId);
    if (watchId === undefined) return; // the creation was rejected
    this.#serverIds.delete(clientId);
    this.#clientIds.delete(watchId);
    this.#stream.send({ kind: 'cancel', watchId });
  }

  /** @returns the client's id */
  #created({ watchId }: WatchMessage): bigint {
    const clientId = this.#creating ?? canceledId;
    this.#creating = undefined;
    if (watchId !== noWatchId) {
      this.#serverIds.set(clientId, watchId);
      this.#clientIds.set(watchId, clientId);
    }
    this.#sendWaiting();
    return clientId;
  }

  #clientIdOf({ watchId }: WatchMessage): bigint {
    return watchId === noWatchId ? noWatchId : (this.#clientIds.get(watchId) ?? canceledId);
  }
}
