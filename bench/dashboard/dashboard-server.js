import { fork } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';

/** A dashboard server in a child process, and an HTTP client for it. */
export class DashboardServer {
  #child;
  #exited;
  #url;

  /** @param {string} endpoints */
  static async start(endpoints) {
    const server = new DashboardServer();
    const execArgv = [...process.execArgv, '--expose-gc'];
    server.#child = fork(new URL('server-process.js', import.meta.url), [endpoints], { execArgv });
    server.#exited = once(server.#child, 'exit');
    server.#url = await server.#nextMessage();
    return server;
  }

  /** Runs `work`, and returns its duration and the server's longest event loop block in the meantime. */
  async measure(work) {
    await this.#call('start');
    const startedAt = performance.now();
    await work();
    const elapsedMs = performance.now() - startedAt;
    await delay(20); // The server detects a block at its next timer.
    return { elapsedMs, blockMs: await this.#call('stop') };
  }

  /** Returns the size of the server's heap after garbage collection. */
  heapBytes() {
    return this.#call('heap');
  }

  async text(path) {
    return (await this.#fetch(path)).text();
  }

  /** Opens an event stream as the page does, and resolves at its first view. It stays open until `close`. */
  async open(request) {
    const response = await this.#fetch(`live?request=${encodeURIComponent(JSON.stringify(request))}`);
    const input = Readable.fromWeb(response.body);
    const view = await new Promise((resolve, reject) => {
      const lines = createInterface({ input }).on('error', reject);
      lines.on('line', (line) => line.startsWith('data: ') && resolve(line.slice('data: '.length)));
      lines.on('close', () => reject(new Error(`no view was sent for ${JSON.stringify(request)}`)));
    }).then(JSON.parse);
    if (view.error !== undefined) throw new Error(`${JSON.stringify(request)} failed: ${view.error}`);
    return { view, close: () => input.destroy() };
  }

  async stop() {
    if (this.#child.connected) this.#child.disconnect();
    await this.#exited;
  }

  async #fetch(path) {
    const response = await fetch(this.#url + path);
    if (!response.ok) throw new Error(`GET /${path} returned ${response.status}: ${await response.text()}`);
    return response;
  }

  #call(command) {
    this.#child.send(command);
    return this.#nextMessage();
  }

  async #nextMessage() {
    const failure = this.#exited.then(() => Promise.reject(new Error('the dashboard server exited early')));
    const [message] = await Promise.race([once(this.#child, 'message'), failure]);
    return message;
  }
}
