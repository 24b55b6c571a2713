// A callback that hangs on a promise to which nothing refers can be collected once it has been given up.
import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, it } from 'vitest';
import type { Conclave, Hold } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';
import { countSurvivors } from '../../support/garbage.js';
import { collectWarnings } from '../../support/warnings.js';

type Hang = (hold: Pick<Hold, 'signal'>) => Promise<never>;

const quiet = { onError() {} };

/** Starts a long-running call, and stops it while its callback is running. */
function stopped(start: (client: Conclave, hang: Hang, options: { signal: AbortSignal }) => Promise<void>) {
  return (client: Conclave, hang: Hang): Promise<void> => {
    const stop = new AbortController();
    return start(client, (hold) => (stop.abort(), hang(hold)), { ...quiet, signal: stop.signal });
  };
}

const calls: Record<string, (client: Conclave, hang: Hang) => Promise<unknown>> = {
  'run with maxHoldMs': (client, hang) => client.mutex('m').run(hang, { maxHoldMs: 1_000 }),
  run: (client, hang) => client.mutex('m').run(hang),
  'a nested run': (client, hang) => client.mutex('outer').run(() => client.mutex('m').run(hang)),
  once: (client, hang) => client.once('o', hang),
  'a barrier': (client, hang) => client.doubleBarrier('b', { parties: 1 }).run(hang),
  lead: stopped((client, hang, options) => client.election('e').lead(hang, options)),
  'shards.run': stopped((client, hang, options) =>
    client
      .group('g')
      .shards(1)
      .run((_, hold) => hang(hold), options),
  ),
  work: stopped((client, hang, options) => client.queue('q').work(hang, options)),
  workBatches: stopped((client, hang, options) =>
    client.queue('q').workBatches((_, batch) => hang(batch), options),
  ),
};

it.each(Object.entries(calls))('the client frees the lost and hung callback of %s', async (_, call) => {
  await using world = await World.open({ trace: false });
  world.allowKeys('conclave/');
  collectWarnings();
  const client = await world.client();
  await client.queue('q').enqueue(null);
  const references: WeakRef<object>[] = [];
  const context = new AsyncLocalStorage();
  const start = (request: object): void => {
    references.push(new WeakRef(request));
    const hang: Hang = ({ signal }) => {
      const state = { request };
      references.push(new WeakRef(state));
      signal.addEventListener('abort', () => state);
      return new Promise(() => {});
    };
    void outcome(context.run(request, () => call(client, hang)));
  };
  start({});
  await world.advance(20_000);
  await world.expireSession(client);
  await client.group('all').join(''); // replaces the lost session
  await world.advance(120_000);

  expect([references.length, await countSurvivors(references)]).toEqual([2, 0]);
});
