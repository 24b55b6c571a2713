import { once } from 'node:events';
import { Agent, createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

interface Backend {
  readonly url: string;
  isReady: boolean;
}

/**
 * A round-robin HTTP load balancer that learns of a backend's state only by probing `/ready`. It reuses
 * connections and never retries, so every request that a backend drops becomes a 502.
 */
export class LoadBalancer implements AsyncDisposable {
  readonly #backends: Backend[] = [];
  readonly #probing: Promise<void>[] = [];
  /** With a `timeout`, the agent closes an idle connection before the backend's keep-alive timeout does. */
  readonly #agent = new Agent({ keepAlive: true, timeout: 60_000 });
  readonly #server = createServer((incoming, outgoing) => this.#forward(incoming, outgoing));
  #turn = 0;

  static async start(): Promise<LoadBalancer> {
    const balancer = new LoadBalancer();
    balancer.#server.keepAliveTimeout = 0; // An idle timeout could race with a request on a busy machine.
    await once(balancer.#server.listen(0, '127.0.0.1'), 'listening');
    return balancer;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  add(url: string): void {
    const backend = { url, isReady: false };
    this.#backends.push(backend);
    this.#probing.push(this.#probe(backend));
  }

  routesTo(url: string): boolean {
    return this.#backends.some((backend) => backend.url === url && backend.isReady);
  }

  async #probe(backend: Backend): Promise<void> {
    while (this.#server.listening) {
      const response = await fetch(`${backend.url}/ready`).catch(() => undefined);
      backend.isReady = response?.ok ?? false;
      if (response === undefined) return; // A later replica may get the same port.
      await response.body?.cancel();
      await sleep(50);
    }
  }

  #forward(incoming: IncomingMessage, outgoing: ServerResponse): void {
    const ready = this.#backends.filter(({ isReady }) => isReady);
    const backend = ready[this.#turn++ % ready.length];
    if (backend === undefined) return void outgoing.writeHead(503).end('no backend is ready');
    const options = { method: incoming.method, agent: this.#agent };
    const forwarded = request(backend.url + incoming.url!, options, (response) => {
      response.pipe(outgoing.writeHead(response.statusCode!));
    });
    forwarded.on('error', (error) => outgoing.writeHead(502).end(error.message));
    incoming.pipe(forwarded);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.close();
    this.#server.closeAllConnections();
    this.#agent.destroy();
    await Promise.all(this.#probing);
  }
}
