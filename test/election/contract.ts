import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';

import type { Election, Leadership } from '../../src/index.js';
import { eventually } from '../support/eventually.js';
import type { Backend } from '../store/contract.js';
import { candidateValues, outcome } from './fixture.js';
import { type CountedClient, countedClient, requests } from '../lock/counted-client.js';

/**
 * Defines the behavior and request costs of an election over any transport. Streams are counted separately.
 */
export function elections(start: () => Promise<Backend>): void {
  let backend: Backend;
  let one: CountedClient;
  let other: CountedClient;

  /** Returns the number of watches created while `work` runs. */
  const watches = async (client: CountedClient, work: () => Promise<unknown>): Promise<number> => {
    const count = (): number =>
      client.transport.watchCommands.filter((command) => command === 'create').length;
    const before = count();
    await work();
    return count() - before;
  };
  const untilQueued = (election: Election, values: readonly string[]): Promise<void> =>
    eventually(async () => expect(await candidateValues(election)).toEqual(values));
  /** Resolves once the waiter's watch exists. After that, events need no further read. */
  const untilWatching = (client: CountedClient, created: number): Promise<void> =>
    eventually(() => expect(client.transport.watchesCreated).toBeGreaterThan(created));

  beforeAll(async () => {
    backend = await start();
    one = countedClient(backend);
    other = countedClient(backend);
    // Open both sessions before counting requests.
    for (const { conclave } of [one, other]) await conclave.mutex(randomUUID()).run(async () => {});
  });

  afterAll(async () => {
    await one.conclave.close();
    await other.conclave.close();
    await backend[Symbol.asyncDispose]();
  });

  describe('round trips', () => {
    it('an uncontested campaign, proclaim and resign cost 1 each, with no watch', async () => {
      const election = one.conclave.election(randomUUID());
      const held: Leadership[] = [];
      const created = await watches(one, async () => {
        expect(await requests(one, async () => held.push(await election.campaign('a')))).toEqual(['txn']);
        expect(await requests(one, async () => held[0]?.isHeld())).toEqual([]);
        expect(await requests(one, async () => held[0]?.proclaim('b'))).toEqual(['txn']);
        expect(await requests(one, async () => held[0]?.resign())).toEqual(['txn']);
        expect(await requests(one, async () => held[0]?.resign())).toEqual([]);
      });
      expect(created).toBe(0);
    });

    it('a contested campaign costs a transaction and a watch, and the takeover costs nothing', async () => {
      const name = randomUUID();
      const leadership = await other.conclave.election(name).campaign('a');
      const created = one.transport.watchesCreated;
      let next: Promise<Leadership> | undefined;
      const sent = await requests(one, async () => {
        next = one.conclave.election(name).campaign('b');
        await untilWatching(one, created);
      });
      expect(sent.slice(0, 1)).toEqual(['txn']);
      // One extra read is needed if the revision advanced between creating the ticket and the watch.
      expect(sent.length).toBeLessThanOrEqual(2);
      const after = await requests(one, async () => {
        await leadership.resign();
        await next;
      });
      expect(after).toEqual([]);
      await (await next)?.resign();
    });

    it('leader() and candidates() cost 1 each', async () => {
      const election = one.conclave.election(randomUUID());
      await using leadership = await election.campaign('a');
      expect(await requests(one, () => election.leader())).toEqual(['get']);
      expect(await requests(one, () => election.candidates())).toHaveLength(1);
      expect(leadership.isHeld()).toBe(true);
    });

    it('observe costs one read and one watch at the start, and nothing per change', async () => {
      const name = randomUUID();
      const leadership = await other.conclave.election(name).campaign('0');
      const seen: (string | undefined)[] = [];
      const sent = await requests(one, async () => {
        const created = await watches(one, async () => {
          for await (const { leader } of one.conclave.election(name).observe()) {
            seen.push(leader?.value);
            if (leader === undefined) break;
            if (seen.length <= 20) void leadership.proclaim(String(seen.length));
            else void leadership.resign();
          }
        });
        expect(created).toBe(1);
      });
      expect(seen).toEqual([...Array.from({ length: 21 }, (_, i) => String(i)), undefined]);
      expect(sent).toEqual(['get']);
    });

    it('yielding to a higher priority costs 1 more', async () => {
      const name = randomUUID();
      const leadership = await other.conclave.election(name).campaign('a');
      const created = one.transport.watchesCreated;
      const low = one.conclave.election(name).campaign('low');
      await untilWatching(one, created);
      let high: Promise<Leadership> | undefined;
      const sent = await requests(one, async () => {
        high = other.conclave.election(name).campaign('high', { priority: 1 });
        await eventually(async () => {
          expect(await candidateValues(other.conclave.election(name))).toEqual(['a', 'high', 'low']);
        });
      });
      expect(sent).toEqual(['txn']);
      await leadership.resign();
      await (await high)?.resign();
      await (await low).resign();
    });
  });

  it('candidates lead in order of arrival, each with a larger fencing token', async () => {
    const name = randomUUID();
    const [mine, theirs] = [one.conclave.election(name), other.conclave.election(name)];
    expect(await mine.leader()).toBeUndefined();
    expect(await mine.candidates()).toEqual([]);
    const first = await mine.campaign('a');
    const waiting = theirs.campaign('b');
    await untilQueued(mine, ['a', 'b']);

    const { key, fencingToken } = first;
    expect(await theirs.leader()).toEqual({ value: 'a', key, fencingToken });
    expect(await theirs.candidates()).toEqual([
      expect.objectContaining({ value: 'a', key, fencingToken, holder: expect.anything() as unknown }),
      expect.objectContaining({ value: 'b', since: expect.any(String) as unknown }),
    ]);
    await first.proclaim('a!');
    expect(first.value).toBe('a!');
    expect(await theirs.leader()).toEqual({ value: 'a!', key, fencingToken });
    await first.resign();
    const second = await waiting;

    expect(second.value).toBe('b');
    expect(second.fencingToken).toBeGreaterThan(fencingToken);
    await expect(first.proclaim('too late')).rejects.toMatchObject({ code: 'HOLD_LOST' });
    expect(await mine.leader()).toMatchObject({ value: 'b' });
    await second.resign();
    expect(await mine.leader()).toBeUndefined();
  });

  it('a leadership is a hold that supports guard, commit and disposal', async () => {
    const name = randomUUID();
    const election = one.conclave.election(name);
    {
      await using leadership = await election.campaign('a');
      await leadership.proclaim('b'); // the guard checks the ticket, not its value
      expect((await leadership.commit([])).succeeded).toBe(true);
      expect((await one.conclave.store.txn({ if: leadership.guard() })).succeeded).toBe(true);
    }
    expect(await election.leader()).toBeUndefined();
  });

  it('a timeout, an abort or close ends a campaign and leaves no ticket', async () => {
    const name = randomUUID();
    await using leadership = await one.conclave.election(name).campaign('a');
    const election = other.conclave.election(name);

    const late = await outcome(election.campaign('b', { timeoutMs: 20 }));
    expect(late).toMatchObject({ code: 'WAIT_TIMEOUT', message: expect.stringContaining(name) as unknown });
    expect(await outcome(election.campaign('b', { timeoutMs: 0 }))).toMatchObject({ code: 'WAIT_TIMEOUT' });
    const stop = new AbortController();
    const stopped = outcome(election.campaign('c', { signal: stop.signal }));
    await untilQueued(election, ['a', 'c']);
    stop.abort('enough');
    expect(await stopped).toBe('enough');
    const fresh = countedClient(backend);
    const ended = outcome(fresh.conclave.election(name).campaign('d'));
    await untilQueued(election, ['a', 'd']);
    await fresh.conclave.close();
    expect(await ended).toMatchObject({ code: 'CLOSED' });

    await untilQueued(election, ['a']);
    expect(leadership.isHeld()).toBe(true);
  });

  it('a higher priority overtakes waiting candidates but not the leader', async () => {
    const name = randomUUID();
    const [mine, theirs] = [one.conclave.election(name), other.conclave.election(name)];
    const leadership = await mine.campaign('leader', { priority: -1 });
    const low = theirs.campaign('low');
    await untilQueued(mine, ['leader', 'low']);
    const high = mine.campaign('high', { priority: 2.5 });
    await untilQueued(mine, ['leader', 'high', 'low']);

    expect(leadership.isHeld()).toBe(true);
    expect((await mine.candidates()).map(({ priority }) => priority)).toEqual([-1, 2.5, undefined]);
    await leadership.resign();
    await (await high).resign();
    await (await low).resign();
  });

  it('transferTo hands over to a candidate that waits behind others', async () => {
    const name = randomUUID();
    const [mine, theirs] = [one.conclave.election(name), other.conclave.election(name)];
    const leadership = await mine.campaign('a');
    const b = theirs.campaign('b');
    await untilQueued(mine, ['a', 'b']);
    const c = theirs.campaign('c');
    await untilQueued(mine, ['a', 'b', 'c']);
    const [, , wanted] = await mine.candidates();

    await leadership.transferTo(wanted?.key ?? '');

    expect(leadership.isHeld()).toBe(false);
    expect(await mine.leader()).toMatchObject({ value: 'c' });
    await (await c).resign();
    await (await b).resign();
  });

  it('transferTo rejects an unknown candidate, and the leader keeps leading', async () => {
    await using leadership = await one.conclave.election(randomUUID()).campaign('a');
    expect(await outcome(leadership.transferTo('nobody'))).toMatchObject({ code: 'NOT_FOUND' });
    expect(leadership.isHeld()).toBe(true);
  });

  it('an election by path stores the raw value, and any application can lead by writing there', async () => {
    const path = `go/${randomUUID()}`;
    const election = one.conclave.election({ path });
    const leadership = await election.campaign('{"v":2}'); // any string, even one that resembles a newer ticket format
    await leadership.proclaim('host-7');
    const { kvs } = await one.conclave.store.get(leadership.key);
    expect(leadership.key.startsWith(`${path}/`)).toBe(true);
    expect(kvs.map(({ value }) => Buffer.from(value).toString())).toEqual(['host-7']);
    expect(await election.candidates()).toEqual([
      { value: 'host-7', key: leadership.key, fencingToken: leadership.fencingToken },
    ]);

    expect(await outcome(leadership.transferTo('x'))).toMatchObject({ code: 'UNSUPPORTED' });
    expect(await outcome(election.campaign('x', { priority: 1 }))).toBeInstanceOf(TypeError);
    const waiting = outcome(election.campaign('y', { timeoutMs: 20 }));
    expect(await waiting).toMatchObject({ code: 'WAIT_TIMEOUT' });
    await leadership.resign();

    await one.conclave.store.put(`${path}/694d`, 'of another program');
    // The ticket of the campaign that timed out is removed in the background.
    await eventually(async () =>
      expect(await election.leader()).toMatchObject({ value: 'of another program', key: `${path}/694d` }),
    );
    await one.conclave.store.remove(`${path}/694d`);
  });

  it('lead runs its callback while it leads, and resigns after its signal aborts', async () => {
    const election = one.conclave.election(randomUUID());
    const stop = new AbortController();
    const seen: unknown[] = [];

    const leading = election.lead(
      async (leadership) => {
        seen.push((await election.leader())?.value);
        const stopped = new Promise((resolve) => leadership.signal.addEventListener('abort', resolve));
        stop.abort('enough');
        await stopped;
        seen.push(leadership.signal.reason, leadership.isHeld());
      },
      { value: 'host-7', signal: stop.signal },
    );
    await leading;

    expect(seen).toEqual(['host-7', 'enough', true]);
    expect(await election.leader()).toBeUndefined();
  });

  it('invalid arguments, aborted signals and a closed Conclave are rejected before any request', async () => {
    const { conclave, transport } = countedClient(backend);
    for (const place of ['', { path: '' }, '\ud800', null, 5])
      expect(() => conclave.election(place as string)).toThrow(TypeError);
    expect(() => conclave.election('x'.repeat(513))).toThrow(RangeError);
    const election = conclave.election(randomUUID());
    const byPath = conclave.election({ path: randomUUID() });
    const work = (): void => {};
    const wrong = [
      election.campaign(5 as never),
      election.campaign(undefined as never),
      election.campaign('\ud800'),
      byPath.campaign('\ud800'),
      election.campaign('a', { timeout: 5 } as never),
      election.campaign('a', null as never),
      election.campaign('a', { priority: '1' as never }),
      election.campaign('a', { signal: new AbortController() as never }),
      byPath.campaign('a', { priority: 0 }),
      election.lead('work' as never),
      election.lead(work, { timeoutMs: 5 } as never),
      election.lead(work, null as never),
      election.lead(work, { value: 5 as never }),
      election.lead(work, { priority: '1' as never }),
      election.lead(work, { onError: 'throw' as never }),
      election.lead(work, { signal: {} as never }),
      election.lead(work, { pauseMs: '5' as never }),
      byPath.lead(work, { priority: 0 }),
      election.observe({ timeoutMs: 5 } as never).next(),
      election.observe({ signal: {} as never }).next(),
    ];
    for (const call of wrong) expect(await outcome(call)).toBeInstanceOf(TypeError);
    for (const timeoutMs of [NaN, -1])
      expect(await outcome(election.campaign('a', { timeoutMs }))).toBeInstanceOf(RangeError);
    for (const priority of [NaN, Infinity, -Infinity])
      expect(await outcome(election.campaign('a', { priority }))).toBeInstanceOf(RangeError);
    for (const option of ['drainTimeoutMs', 'pauseMs'])
      expect(await outcome(election.lead(work, { [option]: -1 }))).toBeInstanceOf(RangeError);
    const signal = AbortSignal.abort('enough');
    expect(await outcome(election.campaign('a', { signal }))).toBe('enough');
    expect(await outcome(election.lead(work, { signal }))).toBeUndefined();
    await conclave.close();
    for (const call of [
      election.campaign('a'),
      election.lead(work),
      election.leader(),
      election.candidates(),
    ])
      expect(await outcome(call)).toMatchObject({ code: 'CLOSED' });
    expect(transport.calls).toEqual([]);
  });

  it('proclaim and transferTo reject invalid arguments before any request', async () => {
    await using leadership = await one.conclave.election(randomUUID()).campaign('a');
    const sent = await requests(one, async () => {
      expect(await outcome(leadership.proclaim(5 as never))).toBeInstanceOf(TypeError);
      expect(await outcome(leadership.proclaim('\ud800'))).toBeInstanceOf(TypeError);
      for (const key of [5 as never, leadership.key])
        expect(await outcome(leadership.transferTo(key))).toBeInstanceOf(TypeError);
      expect(await outcome(leadership.transferTo('x', { timeoutMs: NaN }))).toBeInstanceOf(RangeError);
      expect(await outcome(leadership.transferTo('x', { wait: 1 } as never))).toBeInstanceOf(TypeError);
      const signal = AbortSignal.abort('enough');
      expect(await outcome(leadership.transferTo('x', { signal }))).toBe('enough');
    });
    expect(sent).toEqual([]);
  });
}
