import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  type Conclave,
  type KeyValue,
  prefix,
  put,
  remove,
  type StandardSchema,
} from '../../../src/index.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { isTicketCreation } from '../../lock/wait-queues.js';
import { outcome } from '../../lock/observe.js';
import { Watcher } from './watcher.js';
import { Worker } from './worker.js';

let world: World;
let one: Conclave;
let other: Conclave;

beforeEach(async () => {
  world = await World.open({ trace: false });
  world.allowKeys('conclave/shards/');
  one = await world.client();
  other = await world.client();
});

afterEach(() => world[Symbol.asyncDispose]());

const keyPut = ({ then: [first] }: RequestTo<'txn'>): string =>
  first?.kind === 'put' ? Buffer.from(first.key).toString() : '';
const isPlan = (request: RequestTo<'txn'>): boolean => keyPut(request).includes('/shards/g');
const planOf = async (group: string): Promise<readonly KeyValue[]> =>
  (await world.store.get(`conclave/shards/${group}`)).kvs;
/** Resolves after the given number of microtask turns. */
const after = async (turns: number): Promise<void> => {
  for (let i = 0; i < turns; i++) await Promise.resolve();
};
const valueIn = async (group: string): Promise<string | undefined> =>
  (await other.group(group).members()).members[0]?.value;

describe('a member', () => {
  it('keeps the value of an update that timed out while a registration with the old value was in flight', async () => {
    const member = await one.group('g').join('old', { id: 'a' });
    world.delayReply(one, { method: 'txn', where: isTicketCreation, ms: 1_000 });
    await world.expireSession(one);
    await world.advance(600);
    expect(member.isRegistered()).toBe(false);
    const updating = outcome(member.update('new', { timeoutMs: 100 }));
    await world.advance(200);
    expect(await updating).toMatchObject({ code: 'WAIT_TIMEOUT' });
    await world.advance(5_000);
    expect(member.isRegistered()).toBe(true);
    expect(await valueIn('g')).toBe('new');
  });

  it('keeps the value of the latest update, even if an earlier update takes longer to validate', async () => {
    const slow = new Map<string, () => void>();
    const schema: StandardSchema<string> = {
      '~standard': {
        version: 1,
        vendor: 'test',
        validate: async (value) => {
          if (value === 'slow') await new Promise<void>((resolve) => slow.set(value, resolve));
          return { value: String(value) };
        },
      },
    };
    const member = await one.group('g', { schema }).join('first', { id: 'a' });
    const updates = [member.update('slow'), member.update('fast')];
    await updates[1];
    slow.get('slow')?.();
    await Promise.all(updates);
    expect(await valueIn('g')).toBe('"fast"');
    await world.expireSession(one);
    await world.advance(2_000);
    expect(await valueIn('g')).toBe('"fast"');
  });
});

describe('a group watch', () => {
  it.each(['signal', 'Conclave'])(
    'is stopped by its %s, even if schema validation never settles',
    async (description) => {
      await one.group('g').join('"x"', { id: 'a' });
      const validate = (): Promise<never> => new Promise(() => {});
      const schema: StandardSchema<string> = { '~standard': { version: 1, vendor: 'test', validate } };
      const stop = new AbortController();
      let result: unknown;
      const watching = other.group('g', { schema }).watch({ signal: stop.signal });
      void outcome(watching.next()).then((each) => (result = each));
      await world.settle();
      if (description === 'signal') stop.abort({ code: 'STOPPED' });
      else await other.close();
      await world.settle();
      expect(result).toMatchObject({ code: description === 'signal' ? 'STOPPED' : 'CLOSED' });
    },
  );

  it('reports each value once, even with several updates in flight', async () => {
    const member = await one.group('g').join('0', { id: 'a' });
    const watcher = new Watcher(other.group('g'));
    await world.settle();
    await Promise.all(['1', '2', '3'].map((value) => member.update(value)));
    await world.expireSession(one);
    const updates = ['4', '5'].map((value) => member.update(value));
    await world.advance(5_000);
    await Promise.all(updates);
    expect(watcher.history).toEqual(['+a=0', '~a=3', '-a', '+a=5']);
    await watcher.stop();
  });

  it('reports no update for the value of a new registration whose response was lost', async () => {
    const member = await one.group('g').join('old', { id: 'a' });
    const watcher = new Watcher(other.group('g'));
    await world.settle();
    world.dropReply(one, { method: 'txn', where: isTicketCreation });
    await world.expireSession(one);
    const updating = member.update('new');
    await world.advance(10_000);
    await updating;
    expect(watcher.history).toEqual(['+a=old', '-a', '+a=new']);
    await watcher.stop();
  });

  it('reports no update for unchanged members after a compaction during a disconnect', async () => {
    await one.group('g').join('1', { id: 'a' });
    const b = await one.group('g').join('2', { id: 'b' });
    const c = await one.group('g').join('3', { id: 'c' });
    const watcher = new Watcher(other.group('g'));
    await world.settle();
    world.partition(other);
    await b.leave();
    await c.update('4');
    world.compactUnderWatches(other);
    world.heal(other);
    await world.advance(30_000);
    expect(watcher.history).toEqual(['+a=1 +b=2 +c=3', '~c=4 -b']);
    await watcher.stop();
  });

  it('reports a member that left and rejoined in compacted history as replaced, not as updated', async () => {
    const member = await one.group('g').join('1', { id: 'a' });
    const watcher = new Watcher(other.group('g'));
    await world.settle();
    world.partition(other);
    await member.leave();
    await one.group('g').join('1', { id: 'a' });
    world.compactUnderWatches(other);
    world.heal(other);
    await world.advance(30_000);
    expect(watcher.history).toEqual(['+a=1', '+a=1 -a']);
    await watcher.stop();
  });
});

describe('shards', () => {
  /** Starts one shard, and returns while the read of its plan, which follows the grant, awaits its response. */
  async function grantShard(): Promise<{ readonly starts: boolean[]; readonly stop: () => Promise<void> }> {
    const readsPlan = ({ then }: RequestTo<'txn'>): boolean =>
      then.some(
        (op) => op.kind === 'get' && op.keysOnly && String(Buffer.from(op.range.key)).endsWith('/shards/g'),
      );
    world.delayReply(one, { method: 'txn', where: readsPlan, ms: 200 });
    const starts: boolean[] = [];
    const controller = new AbortController();
    const running = one
      .group('g')
      .shards(1)
      .run((_, hold) => void starts.push(hold.isHeld()), { signal: controller.signal, pauseMs: 60_000 });
    while ((await world.store.get(prefix('conclave/lock/'))).count === 0) await world.advance(10);
    await world.advance(10);
    expect(starts).toEqual([]);
    return { starts, stop: () => (controller.abort(), world.run(running)) };
  }

  it('starts no work while its session is in doubt', async () => {
    const { starts, stop } = await grantShard();
    world.jumpWall(one, 60_000);
    await world.advance(1_000);
    expect(starts).toEqual([true]);
    await stop();
  });

  it('acquires the shard again if the session in doubt turns out to be lost', async () => {
    const { starts, stop } = await grantShard();
    world.jumpWall(one, 60_000);
    world.latency(one, { requestMs: 300 });
    await world.advance(250);
    await world.expireSession(one);
    await world.advance(30_000);
    expect(starts).toEqual([true]);
    await stop();
  });

  // guarantees.md: one-shard-owner
  it('are acquired when free, no matter how many other shards the worker is waiting for', async () => {
    const holds = await Promise.all(
      Array.from({ length: 70 }, (_, shard) => other.mutex(`g/shards/${shard}`).acquire()),
    );
    const worker = new Worker(one, { shards: 80 });
    await world.advance(5_000);
    expect(worker.owned).toEqual([70, 71, 72, 73, 74, 75, 76, 77, 78, 79]);
    await Promise.all(holds.map((hold) => hold.release()));
    await world.advance(1_000);
    expect(worker.owned).toHaveLength(80);
    await worker.stop();
  });

  // guarantees.md: one-shard-owner
  it('are not acquired by a run that is aborted at any point in the tick in which they are assigned', async () => {
    for (let turns = 0; turns < 30; turns++) {
      const name = `late${turns}`;
      const client = await world.client();
      const stop = new AbortController();
      let working = 0;
      const planned = world.store.listen(
        `conclave/shards/${name}`,
        {},
        {
          created: () => {},
          ended: () => {},
          events: () => void after(turns).then(() => stop.abort()),
        },
      );
      const running = client
        .group(name)
        .shards(1)
        .run(
          async (_, { signal }) => {
            working++;
            await new Promise((resolve) => signal.addEventListener('abort', resolve));
            working--;
          },
          { signal: stop.signal },
        );
      await world.run(running);
      planned.cancel();
      await world.advance(1_000);
      const [shard] = (await client.group(name).shards(1).inspect()).shards;
      expect({ turns, working, owner: shard?.owner }).toEqual({ turns, working: 0, owner: undefined });
    }
  });

  it('accept a worker with the right shard count while a worker with a wrong count is being rejected', async () => {
    const oldest = new Worker(one);
    await world.advance(1_000);
    // The delayed response keeps this client's ticket in place for a while before it sees the other workers.
    const rejected = await world.client();
    const isCampaign = (request: RequestTo<'txn'>): boolean =>
      isTicketCreation(request) && keyPut(request).includes('/election/');
    world.delayReply(rejected, { method: 'txn', where: isCampaign, ms: 1_000 });
    const planned = await planOf('g');
    const wrong = new Worker(rejected, { shards: 16 });
    await world.advance(500);
    expect(await planOf('g')).toEqual(planned);
    const right = new Worker(other);
    await world.advance(5_000);
    expect(await wrong.ended).toMatchObject({ code: 'CONFLICT' });
    expect([oldest.owned.length, right.owned.length]).toEqual([4, 4]);
    await Promise.all([oldest.stop(), right.stop()]);
  });

  it('are reacquired if they are assigned back while their handler is still stopping', async () => {
    const oldest = new Worker(one);
    await world.advance(1_000);
    oldest.honorsSignal = false;
    const second = new Worker(other);
    await world.advance(1_000);
    expect(oldest.abortReasons).toHaveLength(4);
    await second.stop();
    await world.advance(1_000);
    oldest.release();
    await world.advance(1_000);
    expect(oldest.owned).toEqual([0, 1, 2, 3, 4, 5, 6, 7]);
    await oldest.stop();
  });

  it('are not planned by a former leader', async () => {
    const oldest = new Worker(one);
    await world.advance(1_000);
    // Its plan for two workers stays in flight for longer than its lease lasts.
    world.delayRequest(one, { method: 'txn', where: isPlan, ms: 30_000, isSilent: true });
    const second = new Worker(other);
    await world.advance(100);
    await world.expireSession(one);
    world.partition(one);
    await world.advance(20_000);
    const planned = await planOf('g');
    await world.advance(20_000);
    expect(await planOf('g')).toEqual(planned);
    world.heal(one);
    await world.advance(20_000);
    expect([oldest.owned.length, second.owned.length]).toEqual([4, 4]);
    await Promise.all([oldest.stop(), second.stop()]);
  });

  it('are replanned if another client wrote the plan concurrently', async () => {
    const oldest = new Worker(one);
    await world.advance(1_000);
    world.delayRequest(one, { method: 'txn', where: isPlan, ms: 100, isSilent: true });
    const second = new Worker(other);
    await world.advance(50);
    await world.store.put('conclave/shards/g', 'none of ours');
    await world.advance(3_000);
    expect([oldest.owned.length, second.owned.length]).toEqual([4, 4]);
    await Promise.all([oldest.stop(), second.stop()]);
  });

  it('are replanned when the members change, even if their ids look the same when joined', async () => {
    const line = 'conclave/election/g%2Fshards/';
    const candidate = (id: string): string => JSON.stringify({ v: 1, value: id, parties: 8 });
    const planner = new Worker(one, { shards: 8, member: await one.group('g').join('', { id: 'p' }) });
    await world.advance(1_000);
    await world.store.put(`${line}1`, candidate('x,y'));
    await world.advance(1_000);
    await world.store.txn({
      then: [remove(`${line}1`), put(`${line}2`, candidate('x')), put(`${line}3`, candidate('y'))],
    });
    await world.advance(1_000);
    const { shards } = await planner.shards.inspect();
    expect(new Set(shards.map(({ assignedTo }) => assignedTo))).toEqual(new Set(['p', 'x', 'y']));
    await planner.stop();
    await world.store.remove(prefix(line));
  });

  it('are replanned when the shard count changes', async () => {
    await new Worker(one).stop();
    const first = new Worker(one, { shards: 8 });
    await world.advance(1_000);
    await first.stop();
    const more = new Worker(one, { shards: 12 });
    await world.advance(1_000);
    expect(more.owned).toHaveLength(12);
    await more.stop();
    const fewer = new Worker(one, { shards: 3 });
    await world.advance(1_000);
    expect(fewer.owned).toEqual([0, 1, 2]);
    await fewer.stop();
  });

  it('are not acquired from a plan for a different shard count', async () => {
    const member = await one.group('g').join('', { id: 'a' });
    const more = new Worker(one, { shards: 12, member });
    await world.advance(1_000);
    await more.stop();
    const seen = new Set<number>();
    const stop = new AbortController();
    const fewer = one.group('g').shards(3);
    const running = fewer.run((shard) => void seen.add(shard), { member, signal: stop.signal });
    await world.advance(1_000);
    stop.abort();
    await world.run(running);
    expect([...seen].sort()).toEqual([0, 1, 2]);
    await member.leave();
  });

  it('fail with CONFLICT if the plan was written by a newer version', async () => {
    const stored = { v: 2, members: ['x'], owners: [0, 0, 0, 0, 0, 0, 0, 0] };
    await world.store.put('conclave/shards/g', JSON.stringify(stored));
    const worker = new Worker(one);
    await world.advance(1_000);
    expect(await worker.ended).toMatchObject({
      code: 'CONFLICT',
      message: expect.stringMatching(/conclave\/shards\/g.* 2\b/) as unknown,
    });
  });
});
