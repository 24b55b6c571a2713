import { describe, expect, it, vi } from 'vitest';
import { waitForFirstResponse, type FirstResponseOptions } from '../../src/client/first-response.js';
import { Conclave, connect, type ConnectOptions, type UnavailableError } from '../../src/index.js';
import { type Peer, World } from '../../src/testing/index.js';
import { useVirtualClock } from '../support/virtual-clock.js';

describe('connect while no member responds', () => {
  interface Attempt {
    readonly peer: Peer;
    readonly ending: Promise<unknown>;
    readonly messages: readonly string[];
  }

  /** Does what `connect` does once it has a transport. `ending` resolves to the error, or to "succeeded". */
  function start(world: World, options: FirstResponseOptions & { readonly dialTimeoutMs?: number }): Attempt {
    const peer = world.peer();
    const { runtime, transport } = peer;
    const conclave = Conclave.over(transport, { runtime });
    world.partition(peer, { refuses: true });
    const messages: string[] = [];
    const onUnavailable = ({ code, message }: UnavailableError): void => {
      messages.push(`${world.now()} ${code} ${message}`);
    };
    const ending = waitForFirstResponse(conclave, {
      runtime,
      dialTimeoutMs: 5_000,
      onUnavailable,
      ...options,
    })
      .then(() => 'succeeded')
      .catch((error: unknown) => error)
      .finally(() => conclave.close());
    return { peer, ending, messages };
  }

  it('waits for a response and reports the cause every five seconds', async () => {
    await using world = await World.open();
    const { peer, ending, messages } = start(world, { connectTimeoutMs: Infinity });
    await world.advance(600_000);
    expect(messages.slice(0, 2)).toEqual([
      expect.stringMatching(/^50\d\d UNAVAILABLE .*member-1, member-2, member-3/),
      expect.stringMatching(/^100\d\d UNAVAILABLE/),
    ]);
    expect(messages.length).toBeGreaterThan(115);
    expect(messages.length).toBeLessThanOrEqual(120);

    world.heal(peer);
    await world.advance(2_000);
    expect(await ending).toBe('succeeded');
  });

  it('warns and keeps waiting if onUnavailable rejects', async () => {
    using warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
    await using world = await World.open();
    const onUnavailable = (): unknown => Promise.reject(new Error('no'));
    const { peer, ending } = start(world, { connectTimeoutMs: Infinity, onUnavailable });
    await world.advance(6_000);
    world.heal(peer);
    expect(await world.run(ending)).toBe('succeeded');
    expect(warn.mock.calls[0]?.[0]).toContain('onUnavailable rejected');
  });

  it('times out after `connectTimeoutMs`, which defaults to `dialTimeoutMs`', async () => {
    await using world = await World.open();
    const [longWait, usual] = [start(world, { connectTimeoutMs: 12_000 }), start(world, {})];
    await world.advance(5_000);
    expect(await usual.ending).toMatchObject({ code: 'UNAVAILABLE' });
    expect(usual.messages).toEqual([]);
    await world.advance(7_000);
    expect(await longWait.ending).toMatchObject({ code: 'UNAVAILABLE' });
    expect(longWait.messages.length).toBe(2);
  });

  it('rejects with the abort reason', async () => {
    await using world = await World.open();
    const stop = new AbortController();
    const { ending } = start(world, { connectTimeoutMs: Infinity, signal: stop.signal });
    await world.advance(60_000);
    const reason = new Error('SIGTERM');
    stop.abort(reason);
    expect(await ending).toBe(reason);
  });

  it.each([
    [5, 'The timeout may be too short. Increase it, or check the address.'],
    [2_000, 'Is etcd running there?'],
  ])('after %d ms of silence, says: %s', async (dialTimeoutMs, advice) => {
    await using world = await World.open();
    const peer = world.peer();
    const conclave = Conclave.over(peer.transport, { runtime: peer.runtime });
    world.partition(peer);

    const message = waitForFirstResponse(conclave, { runtime: peer.runtime, dialTimeoutMs }).catch(String);

    expect(String(await world.run(message)).split(' ms. ')[1]).toBe(advice);
    await world.run(conclave.close());
  });

  it('pauses between reports, however short `dialTimeoutMs` is', async () => {
    await using world = await World.open();
    const options = { connectTimeoutMs: 10_000, dialTimeoutMs: 0 };
    const { ending, messages } = start(world, options);
    await world.advance(10_000);
    expect(await ending).toMatchObject({ code: 'UNAVAILABLE' });
    expect(messages.length).toBeLessThanOrEqual(10);
  });
});

it.each([
  [{ connectTimeoutMs: -1 }, RangeError, /connectTimeoutMs/],
  [{ connectTimeoutMs: '60000' }, TypeError, /connectTimeoutMs/],
  [{ signal: new AbortController() }, TypeError, /signal.*AbortSignal/],
  [{ onUnavailable: 'log' }, TypeError, /onUnavailable/],
])('connect rejects %o', async (bad, type, message) => {
  const connecting = connect({ endpoints: ['memory:'], ...(bad as ConnectOptions) });
  await expect(connecting).rejects.toThrow(type);
  await expect(connecting).rejects.toThrow(message);
});

describe('connect to the in-memory engine', () => {
  useVirtualClock();

  it('accepts the same options', async () => {
    const aborted = AbortSignal.abort(new Error('enough'));
    await expect(connect({ endpoints: ['memory:x'], signal: aborted })).rejects.toThrow('enough');
    await using conclave = await connect({ endpoints: ['memory:x'], connectTimeoutMs: Infinity });
    expect(conclave.namespace).toBe('conclave');
  });
});
