import { once } from 'node:events';
import { createServer, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';

interface Entry {
  readonly replica: string;
  readonly action: string;
  readonly token?: number;
}

/** The shop's database. It rejects stale fencing tokens and can stall a replica in the middle of its work. */
export class Ledger implements Disposable {
  readonly entries: Entry[] = [];
  readonly rejected: Entry[] = [];
  readonly #stalled = new Map<string, ServerResponse[]>();
  #token = 0;
  readonly #server: Server = createServer((request, response) => {
    json(request).then(
      (entry) => this.#write(entry as Entry, response),
      () => response.destroy(),
    );
  });

  /** @returns the URL of the server */
  async listen(): Promise<string> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  written(pattern: RegExp): string[] {
    return this.entries
      .map(({ replica, action }) => `${replica} ${action}`)
      .filter((line) => pattern.test(line));
  }

  /** Withholds the response to the first write of each payment and mail from `replica`. */
  stall(replica: string): void {
    this.#stalled.set(replica, []);
  }

  resume(replica: string): void {
    for (const response of this.#stalled.get(replica) ?? []) response.end();
    this.#stalled.delete(replica);
  }

  #write(entry: Entry, response: ServerResponse): void {
    const { replica, action, token = this.#token } = entry;
    response.setHeader('connection', 'close');
    if (token < this.#token) {
      this.rejected.push(entry);
      response.writeHead(409).end();
      return;
    }
    this.#token = token;
    this.entries.push(entry);
    const stalled = this.#stalled.get(replica);
    if (stalled && /^(paying|sending)/.test(action)) stalled.push(response);
    else response.end();
  }

  [Symbol.dispose](): void {
    this.#server.close().closeAllConnections();
  }
}
