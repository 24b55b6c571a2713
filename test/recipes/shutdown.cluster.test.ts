import { once } from 'node:events';
import { Agent, type IncomingMessage, request } from 'node:http';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { type Conclave, connect } from '../../src/index.js';
import { Cluster } from '../support/rig/cluster.js';
import { pollOptions } from '../support/rig/timeouts.js';
import { fromNpm } from '../support/rig/packages.js';
import { RecipePrograms } from './recipe-programs.js';

let cluster: Cluster;
let conclave: Conclave;
let programs: RecipePrograms;

beforeAll(async () => {
  const nest = ['core', 'common', 'platform-express'].map((name) => `@nestjs/${name}@12`);
  const packages = await fromNpm('express@5', 'fastify@5', ...nest, 'reflect-metadata@0.2', 'rxjs@7');
  cluster = await Cluster.start();
  const endpoint = cluster.endpoints[0]!;
  const sessionTtlMs = 60_000; // no process crashes here, and a busy machine may stall
  conclave = await connect({ endpoints: [endpoint], sessionTtlMs });
  programs = new RecipePrograms({ endpoint, packages });
}, 300_000);

afterAll(async () => {
  await programs[Symbol.asyncDispose]();
  await conclave.close();
  await cluster.dispose();
});

it.concurrent.each([
  { name: 'Express', program: 'guide/shutdown#4', status: 0 },
  { name: 'Fastify', program: 'guide/shutdown#5', status: 0 },
  { name: 'NestJS', program: 'guide/nestjs#1', status: null }, // NestJS re-raises the signal
])(
  '$name completes a request that is waiting for a lock on SIGTERM, and exits despite keep-alive connections',
  { timeout: 60_000 },
  async ({ name, program, status }) => {
    const served = await programs.serve(program, { 'timeoutMs: 5_000': 'timeoutMs: 60_000' });
    const service = served.program;
    const url = `${served.url}/orders/${name}`;
    const order = conclave.mutex(`orders/${name}`);
    const hold = await order.acquire();
    const response = fetch(url, { method: 'POST' });
    const busy = keepRequesting(`${url}-2`);
    await vi.waitFor(async () => expect((await order.inspect()).waiters).toHaveLength(1), pollOptions);

    service.child.kill('SIGTERM');
    await busy; // the server has stopped accepting requests
    await hold.release();

    expect(await (await response).text()).toBe('done');
    expect(await service.ended).toMatchObject({ status, stderr: '' });
    expect(await order.inspect()).toMatchObject({ holder: undefined, waiters: [] });
  },
);

/** Sends requests over one connection until the server closes it and refuses a new one. */
async function keepRequesting(url: string): Promise<void> {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  for (;;) {
    try {
      const [response] = (await once(request(url, { agent, method: 'POST' }).end(), 'response')) as [
        IncomingMessage,
      ];
      await once(response.resume(), 'end');
    } catch {
      agent.destroy();
      return;
    }
  }
}
