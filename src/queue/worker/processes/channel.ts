import { type PackedError, packError, unpackError } from './packed-error.js';

type Calls<T> = Record<keyof T, (...args: never) => unknown>;

/** What carries out the calls of the other side. */
export type Served<T extends Calls<T>> = {
  readonly [Name in keyof T]: (
    ...args: Parameters<T[Name]>
  ) => ReturnType<T[Name]> | Promise<ReturnType<T[Name]>>;
};

type Message = { readonly id: number } & (
  | { readonly conclave: 'call'; readonly name: PropertyKey; readonly args: unknown }
  | { readonly conclave: 'result'; readonly result: unknown }
  | { readonly conclave: 'error'; readonly error: PackedError }
);

interface Pending {
  resolve(result: unknown): void;
  reject(error: unknown): void;
}

/** Calls in both directions over Node's IPC channel. They begin in the order in which they were made. */
export class Channel<Theirs extends Calls<Theirs>, Ours extends Calls<Ours>> {
  readonly #send: (message: Message) => void;
  readonly #served: Served<Ours>;
  readonly #pending = new Map<number, Pending>();
  #nextId = 0;
  #closedBy: Error | undefined;

  constructor(send: (message: object) => void, served: Served<Ours>) {
    this.#send = send;
    this.#served = served;
  }

  call<Name extends keyof Theirs>(
    name: Name,
    ...args: Parameters<Theirs[Name]>
  ): Promise<ReturnType<Theirs[Name]>> {
    return new Promise((resolve, reject) => {
      if (this.#closedBy) throw this.#closedBy;
      const id = this.#nextId++;
      try {
        this.#send({ conclave: 'call', id, name, args });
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

  /** A call whose outcome is of no interest. */
  notify<Name extends keyof Theirs>(name: Name, ...args: Parameters<Theirs[Name]>): void {
    this.call(name, ...args).catch(() => {});
  }

  /** Ignores messages of others: loaders and handlers use `process.send`, too. */
  receive(received: unknown): void {
    if (typeof received !== 'object' || received === null || !('conclave' in received)) return;
    const message = received as Message;
    if (message.conclave === 'call') return void this.#serve(message);
    const pending = this.#pending.get(message.id);
    this.#pending.delete(message.id);
    if (message.conclave === 'result') pending?.resolve(message.result);
    else pending?.reject(unpackError(message.error));
  }

  /** Rejects all calls, open and later ones. The first reason counts. */
  close(reason: Error): void {
    this.#closedBy ??= reason;
    for (const pending of this.#pending.values()) pending.reject(reason);
    this.#pending.clear();
  }

  async #serve({ id, name, args }: Extract<Message, { conclave: 'call' }>): Promise<void> {
    try {
      const result: unknown = await this.#served[name as keyof Ours](
        ...(args as Parameters<Ours[keyof Ours]>),
      );
      this.#send({ conclave: 'result', id, result });
    } catch (error) {
      this.#send({ conclave: 'error', id, error: packError(error) });
    }
  }
}
