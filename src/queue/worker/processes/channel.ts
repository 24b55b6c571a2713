import { deserialize, serialize } from 'node:v8';
import { type PackedError, packError, unpackError } from './packed-error.js';

type Calls<T> = Record<keyof T, (...args: never) => unknown>;

/** The functions that handle the calls of the other process. */
export type Handlers<T extends Calls<T>> = {
  readonly [Name in keyof T]: (
    ...args: Parameters<T[Name]>
  ) => ReturnType<T[Name]> | Promise<ReturnType<T[Name]>>;
};

/**
 * The data of a message, which the channel deserializes itself. Node does that where nothing can catch an
 * error, and V8 writes deeper nesting than it can read.
 */
type Payload = { readonly bytes: Uint8Array } | { readonly value: unknown };

type Message = { readonly id: number } & (
  | { readonly conclave: 'call'; readonly name: PropertyKey; readonly args: Payload }
  | { readonly conclave: 'result'; readonly result: Payload }
  | { readonly conclave: 'error'; readonly error: Payload }
);

interface Pending {
  resolve(result: unknown): void;
  reject(error: unknown): void;
}

/**
 * Remote calls in both directions over Node's IPC channel. Calls start in the order in which they were made.
 */
export class IpcChannel<Remote extends Calls<Remote>, Local extends Calls<Local>> {
  readonly #send: (message: Message) => void;
  readonly #handlers: Handlers<Local>;
  readonly #pending = new Map<number, Pending>();
  #nextId = 0;
  #closedBy: Error | undefined;

  constructor(send: (message: object) => void, handlers: Handlers<Local>) {
    this.#send = send;
    this.#handlers = handlers;
  }

  call<Name extends keyof Remote>(
    name: Name,
    ...args: Parameters<Remote[Name]>
  ): Promise<ReturnType<Remote[Name]>> {
    return new Promise((resolve, reject) => {
      if (this.#closedBy) throw this.#closedBy;
      const id = this.#nextId;
      this.#nextId++;
      try {
        this.#send({ conclave: 'call', id, name, args: toPayload(args) });
      } catch (cause) {
        throw new TypeError(
          `only serializable data can be sent to or from a handler process: ${String(cause)}`,
          {
            cause,
          },
        );
      }
      this.#pending.set(id, { resolve, reject });
    });
  }

  /** Makes a call and ignores its outcome. */
  notify<Name extends keyof Remote>(name: Name, ...args: Parameters<Remote[Name]>): void {
    this.call(name, ...args).catch(() => {});
  }

  /** Handles a message. Ignores unrelated messages, because loaders and handlers also use `process.send`. */
  receive(received: unknown): void {
    if (typeof received !== 'object' || received === null || !('conclave' in received)) return;
    const message = received as Message;
    if (message.conclave === 'call') {
      void this.#serve(message);
      return;
    }
    const pending = this.#pending.get(message.id);
    this.#pending.delete(message.id);
    try {
      if (message.conclave === 'result') pending?.resolve(fromPayload(message.result));
      else pending?.reject(unpackError(fromPayload(message.error) as PackedError));
    } catch (error) {
      pending?.reject(error);
    }
  }

  /** Rejects all pending and future calls. Future calls reject with the first reason. */
  close(reason: Error): void {
    this.#closedBy ??= reason;
    for (const pending of this.#pending.values()) pending.reject(reason);
    this.#pending.clear();
  }

  async #serve({ id, name, args }: Extract<Message, { conclave: 'call' }>): Promise<void> {
    try {
      const result: unknown = await this.#handlers[name as keyof Local](
        ...(fromPayload(args) as Parameters<Local[keyof Local]>),
      );
      this.#send({ conclave: 'result', id, result: toPayload(result) });
    } catch (error) {
      this.#send({ conclave: 'error', id, error: toPayload(packError(error)) });
    }
  }
}

function toPayload(value: unknown): Payload {
  try {
    return { bytes: serialize(value) };
  } catch (error) {
    if (error instanceof RangeError) throw tooDeep(error);
    return { value }; // Node's IPC also accepts native objects, such as a Blob in the output of a schema
  }
}

function fromPayload(payload: Payload): unknown {
  try {
    return 'bytes' in payload ? deserialize(payload.bytes) : payload.value;
  } catch (error) {
    throw error instanceof RangeError ? tooDeep(error) : error;
  }
}

function tooDeep(cause: RangeError): RangeError {
  return new RangeError('a value is nested too deeply for a handler process. Pass it as a JSON string.', {
    cause,
  });
}
