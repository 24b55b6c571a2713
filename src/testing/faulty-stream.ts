import { type Stream, type StreamListener, TransportError } from '../store/transport.js';
import type { Path } from './path.js';
import type { Interruptible, Route } from './route.js';

export type StreamKind = 'watch' | 'keepAlive';

export interface StreamParts<Command, Message> {
  readonly kind: StreamKind;
  readonly route: Route;
  /** The paths that messages pass through before `route.toClient`. */
  readonly detours?: readonly Path[];
  readonly listener: StreamListener<Message>;
  /** Opens the member's side of the stream. */
  readonly serve: (listener: StreamListener<Message>) => Stream<Command>;
  /** Called with each message, before the listener. */
  readonly onMessage: (message: Message) => void;
  /** Called once, when the client side closes. */
  readonly onClosed: () => void;
}

/**
 * The client side of a stream. The open request, the commands and the close request travel to the member in
 * that order, and the member's messages travel back.
 */
export class FaultyStream<Command, Message> implements Stream<Command>, Interruptible {
  readonly kind: StreamKind;
  readonly #parts: StreamParts<Command, Message>;
  #served: Stream<Command> | undefined;
  #isBroken = false;
  #isClosed = false;

  constructor(parts: StreamParts<Command, Message>) {
    this.kind = parts.kind;
    this.#parts = parts;
    parts.route.add(this);
    parts.route.toMember.send(() => this.#serve());
  }

  get endpoint(): string {
    return this.#parts.route.endpoint;
  }

  send(command: Command): void {
    if (this.#isClosed) return;
    this.#parts.route.toMember.send(() => this.#served?.send(command));
  }

  close(): void {
    if (this.#isClosed) return;
    this.#markClosed();
    this.#parts.route.toMember.send(() => this.#unserve());
  }

  interrupt(error: TransportError): void {
    if (this.#isClosed) return;
    this.#parts.route.remove(this);
    this.#parts.route.toMember.send(() => this.#unserve());
    this.#endSoon(error);
  }

  sever(): void {
    if (!this.#isClosed) this.#markClosed();
    this.#unserve();
  }

  /**
   * Breaks the connection. The member notices immediately, and the client notices when the error reaches it.
   * Messages in flight are lost.
   */
  break(): void {
    this.#isBroken = true;
    this.#unserve();
    this.#deliver(() => this.#endSoon(new TransportError('unavailable', 'the stream broke')));
  }

  #serve(): void {
    if (this.#isBroken) return; // the stream broke before the open request arrived
    const { route, serve } = this.#parts;
    route.streamsServed++;
    this.#served = serve({
      message: (message) => this.#deliver(() => this.#receive(message)),
      ended: (error) => {
        this.#unserve();
        this.#deliver(() => this.#end(error));
      },
    });
  }

  #unserve(): void {
    if (this.#served === undefined) return;
    this.#served.close();
    this.#served = undefined;
    this.#parts.route.streamsServed--;
  }

  #deliver(message: () => void): void {
    const { detours = [], route } = this.#parts;
    const paths = [...detours, route.toClient];
    paths.reduceRight((arrive, path) => () => path.send(arrive), message)();
  }

  #receive(message: Message): void {
    if (this.#isClosed || this.#isBroken) return;
    this.#parts.onMessage(message);
    this.#parts.listener.message(message);
  }

  /**
   * Ends the stream in a later microtask, never inside the call that caused it. The client can still close
   * the stream first.
   */
  #endSoon(error: TransportError): void {
    void Promise.resolve().then(() => this.#end(error));
  }

  #end(error: TransportError): void {
    if (this.#isClosed) return;
    this.#markClosed();
    this.#parts.listener.ended(error);
  }

  #markClosed(): void {
    this.#isClosed = true;
    this.#parts.route.remove(this);
    this.#parts.onClosed();
  }
}

/** Returns a stream that failed to open. */
export function deadStream<Command, Message>(
  listener: StreamListener<Message>,
  error: TransportError,
): Stream<Command> {
  let isClosed = false;
  void Promise.resolve().then(() => {
    if (!isClosed) listener.ended(error);
  });
  return {
    send: () => {},
    close: () => {
      isClosed = true;
    },
  };
}
