import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type Conclave, type LiveValue, toText } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';

const force = { force: true };
let world: World;
let client: Conclave;

beforeEach(async () => {
  world = await World.open();
  client = await world.client();
  await config().set('0');
});

afterEach(() => world[Symbol.asyncDispose]());

const config = (): LiveValue<string> => client.config<string>('c', { fallback: '' });
const stored = async (key = 'c'): Promise<string | undefined> =>
  (await world.store.get(`conclave/config/${key}`)).kvs.map(({ value }) => toText(value))[0];

/** Starts an update whose callback blocks until the returned function is called. */
function blockedUpdate(): () => Promise<unknown> {
  const { promise: resumed, resolve: resume }: PromiseWithResolvers<void> = Promise.withResolvers();
  const updating = outcome(config().update((value) => resumed.then(() => `${value}u`)));
  return () => (resume(), updating);
}

// guarantees.md: config-call-order
describe('writes to one key', () => {
  const writes = {
    set: (): Promise<unknown> => config().set('1', force),
    update: (): Promise<unknown> => config().update((value) => `${value}u`),
    clear: (): Promise<unknown> => config().clear(force),
  };

  it.each([
    ['set', 'update', '"1u"'],
    ['set', 'clear', undefined],
    ['update', 'set', '"1"'],
    ['update', 'clear', undefined],
    ['clear', 'set', '"1"'],
    ['clear', 'update', '"u"'],
  ] as const)('apply %s before %s, even if its request is lost', async (first, second, last) => {
    world.dropRequest(client, { method: 'txn' });
    const earlier = writes[first]();
    await world.settle();
    await world.run(Promise.all([earlier, writes[second]()]));
    expect(await stored()).toBe(last);
  });

  it('keep their order across settings objects, without delaying other keys', async () => {
    world.dropRequest(client, { method: 'txn' });
    const first = client.settings<number>('s').set('a', 1, force);
    await world.settle();
    const second = client.settings<number>('s').set('a', 2, force);
    await world.run(client.settings<number>('s').set('b', 3), { limitMs: 100 });
    await world.run(Promise.all([first, second]));
    expect(await stored('s/a')).toBe('2');
  });

  it('do not conflict with each other when they are updates', async () => {
    const sent = world.calls(client).length;
    await world.run(Promise.all(Array.from({ length: 50 }, writes.update)));
    expect(await stored()).toBe(`"0${'u'.repeat(50)}"`);
    expect(world.calls(client).length - sent).toBe(100);
  });

  it('still reject a set that has not seen the previous one', async () => {
    const value = config();
    await value.ready();
    const [, second] = await world.run(Promise.all([value.set('1'), outcome(value.set('2'))]));
    expect([second, value.current]).toMatchObject([{ code: 'CONFLICT' }, '1']);
  });

  it('fail without effect while queued if they are invalid, aborted or timed out', async () => {
    const finish = blockedUpdate();
    const invalid = outcome(config().set('x'.repeat(1_000_000), force));
    expect(await world.run(invalid, { limitMs: 100 })).toBeInstanceOf(RangeError);
    const stop = new AbortController();
    const aborted = outcome(config().update(() => 'aborted', { signal: stop.signal }));
    stop.abort('enough');
    expect(await aborted).toBe('enough');
    expect(await world.run(outcome(writes.set()))).toMatchObject({ code: 'UNAVAILABLE' });
    await finish();
    await world.settle();
    expect(await stored()).toBe('"0u"');
  });

  it('are rejected without effect if the client closes while they are queued', async () => {
    const finish = blockedUpdate();
    const queued = [writes.set(), writes.clear()].map(outcome);
    await world.run(client.close());
    const closed = { code: 'CLOSED' };
    expect(await Promise.all([finish(), ...queued])).toMatchObject([closed, closed, closed]);
    expect(await stored()).toBe('"0"');
  });

  it('do not deadlock inside an update callback', async () => {
    const updating = config().update(async (value) => {
      if (value === '0') await writes.set();
      return `${value}u`;
    });
    await world.run(updating);
    expect(await stored()).toBe('"1u"');
  });

  it('do not deadlock if two update callbacks each update the key of the other', async () => {
    const append = (name: string, inside?: string): Promise<unknown> => {
      let isFirstAttempt = true;
      return client.config<string>(name, { fallback: '' }).update(async (value) => {
        if (inside && isFirstAttempt) await append(inside);
        isFirstAttempt = false;
        return `${value}u`;
      });
    };
    await world.run(Promise.all([append('a', 'b'), append('b', 'a')]));
    expect([await stored('a'), await stored('b')]).toEqual(['"uu"', '"uu"']);
  });

  it('keep their order inside an update callback', async () => {
    const updating = client.config<string>('other', { fallback: '' }).update(async (value) => {
      world.dropRequest(client, { method: 'txn' });
      await Promise.all([writes.set(), writes.update()]);
      return value;
    });
    await world.run(updating);
    expect(await stored()).toBe('"1u"');
  });
});
