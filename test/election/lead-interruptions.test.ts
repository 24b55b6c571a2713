import { expect, it } from 'vitest';
import { whenAborted } from '../../src/base/cancellation.js';
import type { Leadership } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { Observer } from './fixture.js';

it('lead does not report a callback that rethrows the reason it was stopped with', async () => {
  await using world = await World.open();
  const stop = new AbortController();
  const errors: unknown[] = [];
  const work = async ({ signal }: Leadership): Promise<void> => {
    await new Promise<void>((resolve) => whenAborted(signal, resolve));
    signal.throwIfAborted();
  };
  const election = (await world.client()).election('e');
  const leading = election.lead(work, { signal: stop.signal, onError: (error) => errors.push(error) });
  await world.settle();
  expect(await election.leader()).toBeDefined();

  stop.abort(new Error('shutting down'));
  await world.run(leading);

  expect(errors).toEqual([]);
});

it.each([
  ['its confirmation', ['next']],
  ['its wait for the target', ['other', 'next']],
])('a transfer under lead outlasts a long outage during %s', async (_, waiting) => {
  await using world = await World.open();
  const client = await world.client({ sessionTtlMs: 60_000 });
  const stop = new AbortController();
  const errors: unknown[] = [];
  const work = async (leadership: Leadership): Promise<void> => {
    await world.sleep(client, 1_000);
    const next = (await client.election('e').candidates()).at(-1);
    const probe = world.onProbe('ticket.rewritten', () => {
      probe.cancel();
      world.partition(client, { refuses: true });
    });
    await leadership.transferTo(next?.key ?? '');
  };
  const leading = client
    .election('e')
    .lead(work, { signal: stop.signal, onError: (error) => errors.push(error) });
  await world.settle();
  const standby = (await world.client()).election('e');
  const successor = Promise.any(waiting.map((value) => standby.campaign(value, { signal: stop.signal })));

  await world.advance(20_000);
  world.heal(client);
  const leadership = await world.run(successor);

  expect(errors).toEqual([]);
  expect(leadership.value).toBe('next');
  stop.abort();
  await world.run(leading);
  await leadership.resign();
});

// guarantees.md: observers-complete
it('an observer reports a leader that came and went between two campaigns of its process', async () => {
  await using world = await World.open();
  const [other, client] = [await world.client(), await world.client()];
  const observer = new Observer(client.election('e'));
  await world.settle();
  world.lagWatches(client, 500);

  await (await client.election('e').campaign('first')).resign();
  await (await other.election('e').campaign('brief')).resign();
  await using last = await client.election('e').campaign('last');
  await world.advance(5_000);

  expect(observer.values).toEqual([undefined, 'first', undefined, 'brief', undefined, last.value]);
  await observer.stop();
});
