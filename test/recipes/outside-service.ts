import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';

/** A request that an application sent to the outside service. */
export interface Call {
  /** The name that was passed to `urlFor`. */
  readonly caller: string;
  /** The rest of the URL, without the leading slash. */
  readonly path: string;
  readonly body: string;
  /** The calls that were still open when this call arrived. */
  readonly concurrent: readonly Call[];
  state: 'open' | 'completed' | 'cut off';
}

/** Withholds the response to one call. */
export interface Delay {
  /** Undefined until a matching call has arrived. */
  readonly call: Call | undefined;
  end(): void;
}

/**
 * A third-party HTTP API that records its calls, including whether the caller disconnected before the response.
 * A test can withhold a response, to stop a process while that call is provably in flight.
 */
export class OutsideService implements Disposable {
  readonly calls: Call[] = [];
  readonly #resultOf: (call: Call) => unknown;
  readonly #delays = new Map<(call: Call) => boolean, (call: Call) => Promise<void>>();
  readonly #server = createServer((request, response) => void this.#serve(request, response));

  private constructor(resultOf: (call: Call) => unknown) {
    this.#resultOf = resultOf;
  }

  /** @param resultOf returns the value to respond with, as JSON */
  static async start(resultOf: (call: Call) => unknown = () => ({})): Promise<OutsideService> {
    const service = new OutsideService(resultOf);
    await once(service.#server.listen(0, '127.0.0.1'), 'listening');
    return service;
  }

  urlFor(caller: string): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}/${caller}`;
  }

  /** Withholds the response to the next call that matches. */
  delayNext(matches: (call: Call) => boolean = () => true): Delay {
    const delay: { call: Call | undefined; end: () => void } = { call: undefined, end: () => {} };
    const ended = new Promise<void>((resolve) => (delay.end = resolve));
    this.#delays.set(matches, (call) => {
      this.#delays.delete(matches);
      delay.call = call;
      return ended;
    });
    return delay;
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const [, caller = '', path = ''] = /^\/([^/?]*)\/?(.*)$/.exec(request.url ?? '') ?? [];
    const body = await text(request).catch(() => undefined);
    const concurrent = this.calls.filter(({ state }) => state === 'open');
    const call: Call = { caller, path, body: body ?? '', concurrent, state: 'open' };
    this.calls.push(call);
    if (body === undefined) return void (call.state = 'cut off');
    response.once('close', () => {
      if (call.state === 'open') call.state = 'cut off';
    });
    await [...this.#delays].find(([matches]) => matches(call))?.[1](call);
    if (call.state !== 'open') return;
    call.state = 'completed';
    response.end(JSON.stringify(this.#resultOf(call)));
  }

  [Symbol.dispose](): void {
    this.#server.closeAllConnections();
    this.#server.close();
  }
}
