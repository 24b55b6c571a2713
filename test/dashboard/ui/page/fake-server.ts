import { pageFiles } from '#page-files';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import type { UiAction } from '../../../../src/dashboard/ui/action.js';
import type { View, ViewRequest } from '../../../../src/dashboard/overview/views.js';
import { contentPolicy } from '../../../../src/dashboard/ui/responses.js';

const types = { 'index.html': 'text/html', 'app.js': 'text/javascript', 'style.css': 'text/css' } as const;

export type Reply = View | { readonly rejection: string } | undefined;

/**
 * Serves the built dashboard under `/tools/conclave/`, with views set by the test, using the protocol of the
 * real server.
 */
export class FakeServer {
  /** The actions that the dashboard requested. */
  readonly actions: UiAction[] = [];
  respondToAction: (action: UiAction) => { readonly status: number; readonly body: unknown } = () => ({
    status: 200,
    body: { text: 'Done.' },
  });
  readonly #streams = new Map<ServerResponse, ViewRequest>();
  readonly #sockets = new Set<Socket>();
  #show: (request: ViewRequest) => Reply = () => undefined;
  #server: Server | undefined;
  #port = 0;

  static async start(): Promise<FakeServer> {
    const server = new FakeServer();
    await server.open();
    return server;
  }

  get url(): string {
    return `http://127.0.0.1:${this.#port}/tools/conclave/`;
  }

  /** The number of open event streams. */
  get streams(): number {
    return this.#streams.size;
  }

  /** Sets the views that all current and future streams receive. */
  show(views: (request: ViewRequest) => Reply): void {
    this.#show = views;
    for (const [stream, request] of this.#streams) this.#send(stream, request);
  }

  /** Starts listening. After `close`, it reuses the previous port. */
  async open(): Promise<void> {
    this.#server = createServer((request, response) => void this.#handle(request, response));
    this.#server.on('connection', (socket: Socket) => {
      this.#sockets.add(socket);
      socket.on('close', () => this.#sockets.delete(socket));
    });
    await new Promise<void>((resolve) => this.#server?.listen(this.#port, '127.0.0.1', resolve));
    this.#port = (this.#server.address() as AddressInfo).port;
  }

  /** Stops listening and destroys the open connections. */
  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.#server?.close(resolve));
    for (const socket of this.#sockets) socket.destroy();
    await closed;
  }

  async #handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const url = new URL(request.url ?? '', this.url);
    const name = url.pathname.replace('/tools/conclave/', '') || 'index.html';
    if (name === 'live') {
      response.writeHead(200, { 'content-type': 'text/event-stream' });
      const wanted = JSON.parse(url.searchParams.get('request') ?? '') as ViewRequest;
      this.#streams.set(response, wanted);
      response.on('close', () => this.#streams.delete(response));
      this.#send(response, wanted);
    } else if (name === 'do') {
      const action = JSON.parse(await textOf(request)) as UiAction;
      this.actions.push(action);
      const { status, body } = this.respondToAction(action);
      response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
    } else if (name in types) {
      const type = types[name as keyof typeof types];
      response.writeHead(200, {
        'content-type': `${type}; charset=utf-8`,
        'content-security-policy': contentPolicy,
      });
      response.end(pageFiles[name as keyof typeof types]);
    } else response.writeHead(404).end();
  }

  #send(stream: ServerResponse, request: ViewRequest): void {
    const reply = this.#show(request);
    if (reply === undefined) return;
    if ('rejection' in reply)
      stream.end(`event: problem\ndata: ${JSON.stringify({ error: reply.rejection, status: 400 })}\n\n`);
    else stream.write(`: keep-alive\n\ndata: ${JSON.stringify(reply)}\n\n`);
  }
}

async function textOf(request: IncomingMessage): Promise<string> {
  let text = '';
  for await (const chunk of request) text += String(chunk);
  return text;
}
