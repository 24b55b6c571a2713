import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { expect, it } from 'vitest';
import { refusingEndpoint } from './ports.js';

it('keeps a refusing endpoint from the servers that start later', async () => {
  const endpoints = await Promise.all(Array.from({ length: 50 }, () => refusingEndpoint()));
  const ports = endpoints.map((endpoint) => Number(new URL(endpoint).port));

  // If the ports were merely free, about 14 of these servers would get one of them on Linux.
  for (let i = 0; i < 2_000; i++) {
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    server.close();
    expect(ports).not.toContain(port);
  }

  await expect(once(connect(ports[0]!, '127.0.0.1'), 'connect')).rejects.toThrow('ECONNREFUSED');
});
