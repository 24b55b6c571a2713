/* eslint-disable @typescript-eslint/unbound-method -- the subject of these tests */
import { deepStrictEqual } from 'node:assert';
import { mock } from 'node:test';
import ts from 'typescript';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Destructurable } from '../../src/base/destructurable.js';
import type { Conclave } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { basesOf, membersOf, nodesIn, publicTypes } from './public-types.js';

/** Obtains an object of each type that has methods and is passed to a callback. */
const cases: Record<string, (conclave: Conclave, world: World) => Promise<object>> = {
  Hold: (c) => c.mutex('a').acquire(),
  MultiHold: (c) => c.multiLock(['a']).acquire(),
  ReadHold: (c) => c.rwLock('a').read.acquire(),
  WriteHold: (c) => c.rwLock('a').write.acquire(),
  Leadership: (c) => c.election('a').campaign('me'),
  Delivery: (c) =>
    c
      .queue('a')
      .enqueue(1)
      .then(() => c.queue('a').receive()),
  BarrierEntry: (c) => c.doubleBarrier('a', { parties: 1 }).enter(),
  Transaction: (c) => c.atomically((txn) => txn),
  Peer: async (_, world) => world.peer(),
};

function methodsOf(name: string): PropertyKey[] {
  const type = publicTypes.get(name);
  const members = type ? [type, ...basesOf(type)].flatMap(membersOf) : [];
  const names = members
    .filter((each) => ts.isMethodDeclaration(each) || ts.isMethodSignature(each))
    .map((each) => each.name.getText());
  return [...new Set(names)].map((each) => (each === '[Symbol.asyncDispose]' ? Symbol.asyncDispose : each));
}

it('has a case for every public type with methods that a callback receives', () => {
  const parameters = nodesIn()
    .filter(ts.isFunctionTypeNode)
    .flatMap((each) => [...each.parameters]);
  const passed = new Set(
    parameters
      .flatMap((each) => nodesIn(each))
      .filter(ts.isTypeReferenceNode)
      .map(({ typeName }) => typeName.getText()),
  );
  const needed = [...publicTypes]
    .filter(([name, type]) => passed.has(name) || basesOf(type).some((base) => passed.has(base.name!.text)))
    .map(([name]) => name)
    // ProcessDelivery is tested in queue/processes.realtime.test.ts.
    .filter((name) => methodsOf(name).length > 0 && name !== 'ProcessDelivery');

  expect(Object.keys(cases).sort()).toEqual(needed.sort());
});

it.each(Object.entries(cases))(
  'every method of %s keeps its object when destructured',
  async (name, obtain) => {
    await using world = await World.open();
    const object = (await world.run(obtain(await world.client(), world))) as Record<
      PropertyKey,
      () => unknown
    >;

    for (const method of methodsOf(name)) {
      let owner = object;
      while (!Object.hasOwn(owner, method)) owner = Object.getPrototypeOf(owner) as typeof object;
      const original = owner[method]!;
      owner[method] = function (this: unknown) {
        return this;
      };
      const { [method]: destructured } = object;
      owner[method] = original;

      expect(destructured!() === object, String(method)).toBe(true);
    }
  },
);

it('a handler can use the methods that it destructures', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue<number>('a', { keepMs: 1_000 });
  const stop = new AbortController();
  const working = queue.work(async ({ value, step, ack }) => ack(await step('double', () => 2 * value)), {
    signal: stop.signal,
  });

  await world.run(queue.enqueue(2, { id: 'job' }));

  expect(await world.run(queue.waitFor('job'))).toEqual({ state: 'completed', result: 4 });
  stop.abort();
  await world.run(working);
  await world.advance(60_000);
});

it('locks and jobs bind no method unless their callback reads one', async () => {
  await using world = await World.open();
  const conclave = await world.client();
  const stop = new AbortController();
  const [{ signal }, handler] = [stop, vi.fn<() => void>()];
  const queues = ['plain', 'prefetched', 'batched'].map((name) => conclave.queue(name));
  const working = [
    queues[0]!.work(() => handler(), { signal }),
    queues[1]!.work(() => handler(), { signal, prefetch: 2 }),
    queues[2]!.workBatches(() => handler(), { signal, maxBatchSize: 1 }),
  ];
  const { get } = Reflect;
  const bound: PropertyKey[] = [];
  const spy = vi.spyOn(Reflect, 'get').mockImplementation((target, name, receiver: unknown = target) => {
    if (receiver instanceof Destructurable && Object.hasOwn(target, name)) bound.push(name);
    return get(target, name, receiver) as unknown;
  });
  onTestFinished(() => spy.mockRestore());

  await world.run(Promise.all(queues.flatMap((queue) => [queue.enqueue(1), queue.enqueue(2)])));
  await world.run(conclave.mutex('a').run(() => {}));
  await world.run(conclave.mutex('a').run(({ guard }) => typeof guard));
  await world.advance(1_000);

  expect(handler).toHaveBeenCalledTimes(6);
  expect(bound).toEqual(['guard']);
  stop.abort();
  await world.run(Promise.all(working));
});

it('a spy on release sees the release after the callback', async () => {
  await using world = await World.open();
  const mutex = (await world.client()).mutex('a');

  const { spy } = await world.run(mutex.run((hold) => ({ spy: vi.spyOn(hold, 'release') })));

  expect(spy).toHaveBeenCalledOnce();
});

describe('a destructurable method', () => {
  class Base extends Destructurable {
    static {
      this.bindOnAccess(this.prototype, ['describe']);
    }

    readonly name: string;

    constructor(name: string) {
      super();
      this.name = name;
    }

    describe(): string {
      return this.name;
    }
  }

  class Derived extends Base {
    override describe(): string {
      return `derived ${super.describe()}`;
    }
  }

  it("can be overridden by an application's subclass, and called through super", () => {
    expect(new Derived('a').describe()).toBe('derived a');
  });

  it('keeps its identity, and adds nothing to a copy or a comparison', () => {
    const object = new Base('a');
    expect(object.describe).toBe(object.describe);
    expect(Reflect.ownKeys(object)).toEqual(['name']);
    expect([Object.assign({}, object), structuredClone(object)]).toStrictEqual([
      { name: 'a' },
      { name: 'a' },
    ]);
    deepStrictEqual(object, new Base('a'));
  });

  it('can be called on another object', () => {
    expect(Base.prototype.describe.call(new Derived('a'))).toBe('a');
    expect(new Base('a').describe.call(new Base('b'))).toBe('b');
  });

  it('keeps its object when it is copied to another', () => {
    expect({ name: 'b', describe: new Base('a').describe }.describe()).toBe('a');
  });

  it('can be replaced on one object by assignment', () => {
    const object = new Base('a');
    object.describe = () => 'replaced';
    expect([object.describe(), new Base('b').describe()]).toEqual(['replaced', 'b']);
  });

  it.each(['object', 'prototype'])('can be spied on through its %s, and restored', (target) => {
    const object = new Base('a');
    const spy = vi.spyOn(target === 'object' ? object : Base.prototype, 'describe');
    onTestFinished(() => spy.mockRestore());

    expect(object.describe()).toBe('a');
    expect(object.describe).toHaveBeenCalledOnce();
    spy.mockReturnValue('mocked');
    expect(object.describe()).toBe('mocked');
    spy.mockRestore();
    const { describe } = object;
    expect(describe()).toBe('a');
  });

  it('can be mocked with node:test, which requires a data property', () => {
    const object = new Base('a');
    const { mock: spy } = mock.method(object, 'describe');

    expect([object.describe(), spy.callCount()]).toEqual(['a', 1]);
    spy.restore();
    expect([object.describe(), spy.callCount()]).toEqual(['a', 1]);
  });
});
