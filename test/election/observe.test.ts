import { describe, expect, it } from 'vitest';
import { ClosedError, put, remove } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { candidateValues, Observer, outcome } from './fixture.js';

describe('observe', () => {
  // guarantees.md: observers-complete
  it('reports no leader, then a leader and each value it proclaims, then no leader again', async () => {
    await using world = await World.open();
    const observer = new Observer((await world.client()).election('e'));
    await world.settle();

    const leadership = await (await world.client()).election('e').campaign('a');
    await leadership.proclaim('b');
    await leadership.proclaim('c');
    await leadership.resign();
    await world.settle();

    expect(observer.values).toEqual([undefined, 'a', 'b', 'c', undefined]);
    expect(observer.seen[1]?.leader).toEqual({
      value: 'a',
      key: leadership.key,
      fencingToken: leadership.fencingToken,
    });
    expect(observer.seen[1]?.revision).toBe(leadership.fencingToken);
    expect(await observer.stop()).toBe('enough');
  });

  it('reports the current leader first, and ignores waiting candidates', async () => {
    await using world = await World.open();
    const [one, two] = [await world.client(), await world.client()];
    await using leadership = await one.election('e').campaign('a');
    const stop = new AbortController();
    const waiting = outcome(two.election('e').campaign('b', { signal: stop.signal }));
    await world.settle();

    const observer = new Observer(two.election('e'));
    await world.settle();
    stop.abort('no more');
    await waiting;
    await world.settle();

    expect(observer.seen).toEqual([
      {
        leader: expect.objectContaining({ key: leadership.key }) as unknown,
        revision: expect.anything() as unknown,
      },
    ]);
    await observer.stop();
  });

  it('does not report the same leader and value again when a transfer is requested', async () => {
    await using world = await World.open();
    const [one, two] = [await world.client(), await world.client()];
    const leadership = await one.election('e').campaign('a');
    const observer = new Observer(two.election('e'));
    const next = two.election('e').campaign('b');
    await world.settle();
    const [, candidate] = await two.election('e').candidates();

    await leadership.transferTo(candidate?.key ?? '');
    await (await next).resign();
    await world.settle();

    expect(observer.values).toEqual(['a', 'b', undefined]);
    await observer.stop();
  });

  // guarantees.md: observers-complete
  it('misses no change even if a candidate in the same process has a newer view', async () => {
    await using world = await World.open();
    const [one, two] = [await world.client(), await world.client()];
    const first = await one.election('e').campaign('a');
    const observer = new Observer(two.election('e'));
    await (await two.election('warm-up').campaign('')).resign();
    world.lagWatches(two, 500);

    await first.resign(); // reported half a second later
    const second = await one.election('e').campaign('b');
    const next = two.election('e').campaign('c'); // the response to this campaign shows the current wait queue
    await world.advance(2_000);
    await second.resign();
    await world.advance(2_000);

    expect(observer.values).toEqual(['a', undefined, 'b', 'c']);
    await (await next).resign();
    await observer.stop();
  });

  // guarantees.md: observers-complete
  it('misses no change between the initial read and the watch', async () => {
    await using world = await World.open();
    const [one, two] = [await world.client(), await world.client()];
    const leadership = await one.election('e').campaign('a');
    world.delayReply(two, { method: 'get', ms: 500 });
    const observer = new Observer(two.election('e'));
    await world.settle();

    await leadership.resign();
    await using next = await one.election('e').campaign('b');
    await world.advance(2_000);

    expect(next.value).toBe('b');
    expect(observer.values).toEqual(['a', undefined, 'b']);
    await observer.stop();
  });

  // guarantees.md: observers-complete
  it('reports the changes made during an outage in order once etcd is reachable again', async () => {
    await using world = await World.open();
    const [one, partitioned] = [await world.client({ sessionTtlMs: 600_000 }), await world.client()];
    const leadership = await one.election('e').campaign('a');
    const observer = new Observer(partitioned.election('e'));
    await world.settle();

    world.partition(partitioned, { refuses: true });
    await leadership.proclaim('b');
    await leadership.resign();
    await world.advance(180_000);
    await using next = await one.election('e').campaign('c');
    expect(observer.values).toEqual(['a']);
    world.heal(partitioned);
    await world.advance(5_000);

    expect(next.value).toBe('c');
    expect(observer.values).toEqual(['a', 'b', undefined, 'c']);
    await observer.stop();
  });

  it('waits for etcd if it starts during an outage', async () => {
    await using world = await World.open();
    const [one, partitioned] = [await world.client(), await world.client()];
    await using leadership = await one.election('e').campaign('a');
    world.partition(partitioned, { refuses: true });

    const observer = new Observer(partitioned.election('e'));
    await world.advance(120_000);
    world.heal(partitioned);
    await world.advance(10_000);

    expect(leadership.isHeld()).toBe(true);
    expect(observer.values).toEqual(['a']);
    await observer.stop();
  });

  // guarantees.md: election-compaction
  // guarantees.md: observers-complete
  it('may skip compacted changes, but reports only real states', async () => {
    await using world = await World.open();
    const [one, partitioned] = [await world.client({ sessionTtlMs: 600_000 }), await world.client()];
    const leadership = await one.election('e').campaign('a');
    const observer = new Observer(partitioned.election('e'));
    await world.settle();

    world.partition(partitioned, { refuses: true });
    await leadership.proclaim('b');
    await leadership.proclaim('c');
    await world.store.put('elsewhere', 'x');
    world.compact();
    world.heal(partitioned);
    await world.advance(5_000);
    await leadership.resign();
    await world.settle();

    expect(observer.values).toEqual(['a', 'c', undefined]);
    await observer.stop();
  });

  it('reports a leader that was re-elected under the same key and value during a compaction', async () => {
    await using world = await World.open();
    const client = await world.client();
    // A Go client names its key after its lease, and so reuses it.
    const first = await world.store.put('/e/1a', 'go');
    const observer = new Observer(client.election({ path: '/e' }));
    await world.settle();

    world.partition(client, { refuses: true });
    await world.store.remove('/e/1a');
    const second = await world.store.put('/e/1a', 'go');
    await world.store.put('elsewhere', 'x');
    world.compact();
    world.heal(client);
    await world.advance(5_000);

    const tokens = observer.seen.map(({ leader }) => leader?.fencingToken);
    expect(tokens).toEqual([first.header.revision, second.header.revision]);
    await observer.stop();
    await world.store.remove('/e/1a');
  });

  it('reports no duplicate if its watch is compacted and nothing has changed', async () => {
    await using world = await World.open();
    const [one, two] = [await world.client({ sessionTtlMs: 600_000 }), await world.client()];
    await using leadership = await one.election('e').campaign('a');
    const observer = new Observer(two.election('e'));
    await world.settle();

    world.compactUnderWatches(two);
    await world.advance(5_000);
    await leadership.proclaim('b');
    await world.settle();

    expect(observer.values).toEqual(['a', 'b']);
    await observer.stop();
  });

  it('continues across broken streams', async () => {
    await using world = await World.open();
    const [one, two] = [await world.client(), await world.client()];
    const leadership = await one.election('e').campaign('0');
    const observer = new Observer(two.election('e'));
    await world.settle();

    for (let i = 1; i <= 5; i++) {
      world.breakStreams(two, 'watch');
      await leadership.proclaim(String(i));
      await world.advance(1_500);
    }

    expect(observer.values).toEqual(['0', '1', '2', '3', '4', '5']);
    await leadership.resign();
    await observer.stop();
  });

  it('does not mistake a lagging watch for a watch that dropped events', async () => {
    await using world = await World.open();
    const [one, two] = [await world.client({ sessionTtlMs: 600_000 }), await world.client()];
    const observer = new Observer(two.election('e'));
    await world.settle();
    await world.advance(250); // makes a resync fall between two changes
    world.lagWatches(two, 1_700);

    for (let i = 0; i < 40; i++) {
      const leadership = await one.election('e').campaign(String(i));
      await world.advance(500);
      await leadership.resign();
      await world.advance(500);
    }
    await world.advance(2_000);

    const values = Array.from({ length: 40 }, (_, i) => [String(i), undefined]).flat();
    expect(observer.values).toEqual([undefined, ...values]);
    await observer.stop();
  });

  // guarantees.md: observers-complete
  it('lets a slow reader fall thousands of changes behind without buffering them all or skipping any', async () => {
    await using world = await World.open();
    const [one, slow] = [await world.client(), await world.client()];
    const leadership = await one.election('e').campaign('0');
    const observing = slow.election('e').observe();
    const read = async (): Promise<string | undefined> => {
      const { value } = await observing.next();
      return value ? value.leader?.value : undefined;
    };
    expect(await read()).toBe('0');
    const first = read();
    await leadership.proclaim('1');
    expect(await first).toBe('1');

    for (let i = 2; i <= 2_500; i++) await leadership.proclaim(String(i));
    await world.settle();
    expect(world.watches(slow)).toHaveLength(0); // the observer has stopped watching

    for (let i = 2; i <= 2_500; i++) expect(await read()).toBe(String(i));
    await observing.return();
    await leadership.resign();
  });

  // guarantees.md: observers-complete
  it('never goes backward or repeats a change, despite stream faults', async () => {
    await using world = await World.open({ seed: 7 });
    const [one, two] = [await world.client({ sessionTtlMs: 600_000 }), await world.client()];
    const observer = new Observer(two.election('e'));
    const expected: (string | undefined)[] = [undefined];
    world.lagWatches(two, [0, 300]);
    await world.advance(1_000);
    for (let round = 0; round < 60; round++) {
      const leadership = await one.election('e').campaign(`${round}`);
      await leadership.proclaim(`${round}'`);
      if (round % 7 === 3) world.breakStreams(two, 'watch');
      if (round % 20 === 5) world.compactUnderWatches(two);
      await world.advance(100);
      await leadership.resign();
      expected.push(`${round}`, `${round}'`, undefined);
    }
    await world.advance(60_000);

    const revisions = observer.seen.map(({ revision }) => revision);
    expect(revisions).toEqual([...new Set(revisions)].sort((a, b) => (a < b ? -1 : 1)));
    // The observed values are a subsequence of the actual values.
    let at = 0;
    for (const value of observer.values) at = expected.indexOf(value, at) + 1 || Infinity;
    expect(at).toBeLessThanOrEqual(expected.length);
    expect(observer.values.at(-1)).toBeUndefined();
    expect(observer.seen.length).toBeGreaterThan(60);
    await observer.stop();
  });

  it('sends nothing before the first next(), then one read and one watch, and nothing per change', async () => {
    await using world = await World.open();
    const [one, two] = [await world.client(), await world.client()];
    const observing = two.election('e').observe();
    await world.settle();
    expect(world.calls(two)).toEqual([]);

    expect((await observing.next()).value).toMatchObject({ leader: undefined });
    const change = observing.next();
    const leadership = await one.election('e').campaign('a');
    await change;
    const next = observing.next();
    await leadership.proclaim('b');
    await next;

    expect(world.calls(two).map(({ method }) => method)).toEqual(['get', 'watch']);
    await observing.return();
    await leadership.resign();
  });

  it('cancels its watch on break', async () => {
    await using world = await World.open();
    const client = await world.client();
    await using leadership = await client.election('e').campaign('a');

    let count = 0;
    for await (const { leader } of client.election('e').observe()) {
      expect(leader?.key).toBe(leadership.key);
      if (count++ === 0) void leadership.proclaim('b');
      else break;
    }
    await world.settle();

    const prefixes = world.watches(client).map(({ range }) => Buffer.from(range.key).toString());
    expect(prefixes.filter((key) => key.includes('/election/'))).toEqual([]);
  });

  it('throws the abort reason and cancels its watch', async () => {
    await using world = await World.open();
    const client = await world.client();
    const stop = new AbortController();
    const observing = client.election('e').observe({ signal: stop.signal });
    await observing.next();
    const next = outcome(observing.next());
    await world.settle();
    expect(world.watches(client)).toHaveLength(1);

    const reason = new Error('enough');
    stop.abort(reason);

    expect(await next).toBe(reason);
    await world.settle();
    expect(world.watches(client)).toHaveLength(0);
    expect(await observing.next()).toEqual({ done: true, value: undefined });
  });

  it('throws the reason of an already aborted signal and sends no request', async () => {
    await using world = await World.open();
    const client = await world.client();
    const reason = new Error('enough');

    const observing = client.election('e').observe({ signal: AbortSignal.abort(reason) });

    expect(await outcome(observing.next())).toBe(reason);
    expect(world.calls(client)).toEqual([]);
  });

  it('throws the abort reason while etcd is unavailable', async () => {
    await using world = await World.open();
    const client = await world.client();
    world.partition(client);
    const stop = new AbortController();
    const next = outcome(client.election('e').observe({ signal: stop.signal }).next());
    await world.advance(30_000);

    stop.abort('enough');

    expect(await next).toBe('enough');
  });

  it('throws ClosedError on close, even while its reader is busy', async () => {
    await using world = await World.open();
    const client = await world.client();
    const waiting = new Observer(client.election('e'));
    const busy = client.election('e').observe();
    await busy.next();
    await world.settle();

    await client.close();

    expect(await waiting.ended).toBeInstanceOf(ClosedError);
    expect(await outcome(busy.next())).toBeInstanceOf(ClosedError);
    expect(await outcome(client.election('e').observe().next())).toBeInstanceOf(ClosedError);
  });

  it('ends under withSession when that session is closed', async () => {
    await using world = await World.open();
    const client = await world.client();
    const own = await client.withSession();
    const observer = new Observer(own.election('e'));
    await world.settle();

    await own.close();

    expect(await observer.ended).toBeInstanceOf(ClosedError);
    expect(world.watches(client)).toEqual([]);
  });

  it('does not mistake a slow reader for a watch that dropped events', async () => {
    await using world = await World.open();
    const [one, slow] = [await world.client({ sessionTtlMs: 600_000 }), await world.client()];
    const leadership = await one.election('e').campaign('0');
    const values: (string | undefined)[] = [];
    const stop = new AbortController();
    const reading = outcome(
      (async () => {
        for await (const { leader } of slow.election('e').observe({ signal: stop.signal })) {
          values.push(leader?.value);
          if (values.length === 2) await new Promise((resolve) => (resume = resolve));
        }
      })(),
    );
    let resume: (value?: unknown) => void = () => {};
    await world.settle();
    for (let i = 1; i <= 9; i++) {
      await leadership.proclaim(String(i));
      await world.advance(20_000);
    }
    expect(values).toEqual(['0', '1']);

    resume();
    await world.advance(20_000);

    expect(values).toEqual(['0', '1', '2', '3', '4', '5', '6', '7', '8', '9']);
    expect(world.calls(slow).filter(({ method }) => method === 'watch')).toHaveLength(1);
    stop.abort('enough');
    await reading;
    await leadership.resign();
  });

  it('needs no session and survives a session loss', async () => {
    await using world = await World.open();
    const [one, two] = [await world.client(), await world.client()];
    const observer = new Observer(two.election('e'));
    const own = await two.election('other').campaign('x');
    await world.settle();

    await world.expireSession(two);
    await using leadership = await one.election('e').campaign('a');
    await world.settle();

    expect(own.isHeld()).toBe(false);
    expect(leadership.isHeld()).toBe(true);
    expect(observer.values).toEqual([undefined, 'a']);
    await observer.stop();
  });

  it('reports values written by other applications, by path and by name', async () => {
    await using world = await World.open();
    world.allowKeys('conclave/election/e/');
    const client = await world.client();
    const byPath = new Observer(client.election({ path: 'go/e' }));
    const byName = new Observer(client.election('e'));
    await world.settle();

    world.engine.execute('put', put('go/e/1f', '{"v":2,"value":"theirs"}'));
    world.engine.execute('put', put('conclave/election/e/zz', '{"v":2,"value":"of a newer version"}'));
    await world.settle();
    world.engine.execute('remove', remove('go/e/1f'));
    await world.settle();

    expect(byPath.values).toEqual([undefined, '{"v":2,"value":"theirs"}', undefined]);
    expect(byName.values).toEqual([undefined, '{"v":2,"value":"of a newer version"}']);
    await Promise.all([byPath.stop(), byName.stop()]);
  });

  it('reports two changes in one transaction as one change', async () => {
    await using world = await World.open();
    world.allowKeys('conclave/election/e/');
    const client = await world.client();
    const observer = new Observer(client.election('e'));
    await world.settle();
    await world.store.txn({ then: [put('conclave/election/e/b', 'b'), put('conclave/election/e/a', 'a')] });
    await world.settle();

    expect(observer.values).toEqual([undefined, 'a']);
    expect(await candidateValues(client.election('e'))).toEqual(['a', 'b']);
    await observer.stop();
  });
});
