import { once } from 'node:events';
import { createServer, get, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, it, onTestFinished, vi } from 'vitest';
import { systemRuntime } from '../../../src/base/runtime.js';
import { eventStream } from '../../../src/dashboard/ui/event-stream.js';
import { nodeListener } from '../../../src/dashboard/ui/node-listener.js';

/** Serves an event stream, and requests it without reading the body. */
async function open(values: () => AsyncIterable<unknown>, closing = new AbortController()) {
  const options = { runtime: systemRuntime, sources: [closing] };
  const server = createServer(nodeListener(async () => eventStream(values, options)));
  onTestFinished(() => server.close().closeAllConnections());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const request = get({ host: '127.0.0.1', port: (server.address() as AddressInfo).port });
  const [[, outgoing], [incoming]] = await Promise.all([
    once(server, 'request') as Promise<[IncomingMessage, ServerResponse]>,
    once(request, 'response') as Promise<[IncomingMessage]>,
  ]);
  return { server, outgoing, incoming };
}

it('lets the server close although a client has stopped reading its event stream', async () => {
  const closing = new AbortController();
  const { server, outgoing } = await open(async function* () {
    yield 'x'.repeat(32_000_000); // larger than the socket buffers
    await once(closing.signal, 'abort');
  }, closing);
  await vi.waitUntil(() => outgoing.writableNeedDrain, { timeout: 5_000 });

  closing.abort();
  await once(server.close(), 'close');

  expect(outgoing.destroyed).toBe(true);
});

it('delivers the last event to a client that is reading', async () => {
  const { incoming } = await open(async function* () {
    yield 1;
    throw new RangeError('no such view');
  });
  expect((await incoming.toArray()).join('')).toMatch(/data: 1\n\nevent: problem\n.*no such view/);
});
