import { detached } from '../../base/callback-context.js';
import type { Stream, StreamListener, TransportError } from '../../store/transport.js';

/** The server side of a stream, which can also end the stream with an error. */
export interface ServedStream<Command> extends Stream<Command> {
  end(error: TransportError): void;
}

/** A set of open streams that their owner can end together. */
export class StreamSet {
  readonly #open = new Set<{ end(error: TransportError): void }>();

  /** Tracks the stream until either side ends it. */
  add<Command>(stream: ServedStream<Command>): ServedStream<Command> {
    this.#open.add(stream);
    return {
      send: (command) => stream.send(command),
      close: () => {
        this.#open.delete(stream);
        stream.close();
      },
      end: (error) => {
        this.#open.delete(stream);
        stream.end(error);
      },
    };
  }

  endAll(error: TransportError): void {
    for (const stream of this.#open) stream.end(error);
    this.#open.clear();
  }
}

/**
 * The sending side of a stream. Messages are delivered in order in a later microtask, never inside the call
 * that caused them, so a watcher's code never runs on a writer's stack.
 */
export class SendQueue<Message> {
  readonly #listener: StreamListener<Message>;
  #waiting: Message[] = [];
  #end: TransportError | undefined;
  #closed = false;

  constructor(listener: StreamListener<Message>) {
    this.#listener = listener;
  }

  /** Whether messages can still be sent. */
  get isOpen(): boolean {
    return !this.#closed && this.#end === undefined;
  }

  push(message: Message): void {
    if (!this.isOpen) return;
    this.#waiting.push(message);
    if (this.#waiting.length === 1) this.#deliverSoon();
  }

  /** Delivers the pending messages, then ends the stream. */
  end(error: TransportError): void {
    if (!this.isOpen) return;
    this.#end = error;
    this.#deliverSoon();
  }

  /** Discards the pending messages and stops delivery. */
  close(): void {
    this.#closed = true;
    this.#waiting = [];
  }

  #deliverSoon(): void {
    void detached(() => Promise.resolve().then(() => this.#deliver()));
  }

  #deliver(): void {
    const messages = this.#waiting;
    this.#waiting = [];
    for (const message of messages) {
      if (this.#closed) return; // the listener closed the stream on the previous message
      this.#listener.message(message);
    }
    if (this.#closed || this.#end === undefined) return;
    this.close();
    this.#listener.ended(this.#end);
  }
}
