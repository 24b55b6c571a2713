// Runs an application's tests in Vitest's DOM environments, which replace globals such as AbortSignal, URL and Uint8Array.
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { fromNpm, installTimeoutMs } from '../../support/rig/packages.js';
import { Consumer } from '../consumer.js';

const tests = `
  import { pathToFileURL } from 'node:url';
  import { connect } from 'conclave';
  import { devServer, World } from 'conclave/testing';

  describe.each(['memory', 'server'])('on %s', (kind) => {
    let server, conclave;
    beforeAll(async () => {
      if (kind === 'server') server = await devServer();
      conclave = await connect(server ? new URL(server.address) : 'memory:');
    });
    afterAll(async () => {
      await conclave?.close();
      await server?.close();
    });

    test('locks', async () => {
      const hold = await conclave.mutex('m').acquire();
      const stop = new AbortController();
      const reason = new Error('stopped');
      const waiting = conclave.mutex('m').acquire({ signal: stop.signal });
      stop.abort(reason);
      await expect(waiting).rejects.toBe(reason);
      await hold.release();
    });

    test('the signal of the test', ({ signal }) => conclave.mutex('n').run(() => {}, { signal }));

    test('bytes', async () => {
      for (const key of [Buffer.from('a'), new TextEncoder().encode('b'), Uint8Array.of(99), 'd'.repeat(600)]) {
        await conclave.store.put(key, key);
        expect((await conclave.store.get(key)).kvs).toHaveLength(1);
      }
    });

    test.each([
      ['function', ({ value }) => value.length],
      ['process', pathToFileURL('handler.mjs')],
      ['process with a global URL', new URL(pathToFileURL('handler.mjs').href)],
    ])('jobs in a %s', async (name, handler) => {
      const queue = conclave.queue(name);
      await queue.enqueue('x'.repeat(2_000), { id: 'a', runAt: new Date(Date.now() + 50) });
      expect(await Promise.race([queue.waitFor('a'), queue.work(handler)])).toMatchObject({ result: 2_000 });
    });

    test('shared state', async () => {
      await conclave.config('c').set({ list: [1] });
      const config = conclave.config('c');
      await config.ready();
      expect(config.current).toEqual({ list: [1] });
      expect(await conclave.once('o', () => 1)).toBe(1);
      await conclave.rateLimiter('r', { max: 1, perMs: 100 }).take();
      await new Promise((resolve, reject) => conclave.election('e').lead(resolve).catch(reject));
      await new Promise((resolve, reject) => conclave.group('g').shards(1).run(resolve).catch(reject));
    });
  });

  test('a world', async () => {
    const world = await World.open();
    const client = await world.client();
    expect(await world.run(client.mutex('m').run(() => 1))).toBe(1);
    await world[Symbol.asyncDispose]();
  });`;

const consumer = new Consumer();

beforeAll(async () => {
  await consumer.installPacked();
  consumer.write('app.test.mjs', tests);
  consumer.write('handler.mjs', 'export default ({ value }) => value.length;');
}, installTimeoutMs);
afterAll(() => consumer.remove());

describe.each(['vitest@3.2.7', 'vitest@5.1.2'])('%s', { timeout: installTimeoutMs }, (vitest) => {
  it.each(['happy-dom', 'jsdom'])('runs Conclave in %s', async (environment) => {
    const tools = await fromNpm(vitest, 'happy-dom@21.1.2', 'jsdom@31.3.0');
    const flags = ['--globals', `--environment=${environment}`, '--testTimeout=30000'];
    const args = [join(tools, 'node_modules/vitest/vitest.mjs'), 'run', ...flags];

    expect(await consumer.run(process.execPath, args, 120_000)).toMatch(/Tests .*\d+ passed/);
  });
});
