import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { expect, it } from 'vitest';
import { refusingEndpoint, reservePorts } from './ports.js';

it('keeps reserved ports from the servers that start later, even after a server has used them', async () => {
  const ports = await reservePorts(50);
  for (const port of ports) {
    const server = createServer().listen(port, '127.0.0.1');
    await once(server, 'listening');
    server.close();
  }

  // If the ports were merely free, several of these servers would get one of them.
  for (let i = 0; i < 2_000; i++) {
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    server.close();
    expect(ports).not.toContain(port);
  }
});

it('refuses connections to a refusing endpoint', async () => {
  const { port } = new URL(await refusingEndpoint());
  await expect(once(connect(Number(port), '127.0.0.1'), 'connect')).rejects.toThrow('ECONNREFUSED');
});
