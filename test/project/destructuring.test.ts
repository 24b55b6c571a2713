/* oxlint-disable typescript/unbound-method, conclave/no-prototype-spies -- the subject of these tests */
import { mock } from 'node:test';
import * as ts from 'typescript/ast';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { boundMethod } from '../../src/base/bound-method.js';
import type { Conclave } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { nodesIn } from './compiler.js';
import { basesOf, membersOf, publicNodes, publicTypes } from './public-types.js';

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

/** Returns the methods of a type, except those that only the language calls. */
function methodsOf(name: string): string[] {
  const type = publicTypes.get(name);
  const members = type ? [type, ...basesOf(type)].flatMap(membersOf) : [];
  const names = members
    .filter((each) => ts.isMethodDeclaration(each) || ts.isMethodSignatureDeclaration(each))
    .map((each) => each.name.getText());
  return [...new Set(names)].filter((each) => !['[Symbol.asyncDispose]', 'toJSON'].includes(each));
}

it('has a case for every public type with methods that a callback receives', () => {
  const parameters = publicNodes.filter(ts.isFunctionTypeNode).flatMap((each) => [...each.parameters]);
  const passed = new Set(
    parameters
      .flatMap((each) => nodesIn(each))
      .filter(ts.isTypeReferenceNode)
      .map(({ typeName }) => typeName.getText()),
  );
  const needed = [...publicTypes]
    .filter(([name, type]) => passed.has(name) || basesOf(type).some((base) => passed.has(base.name!.text)))
    .map(([name]) => name)
    // ProcessDelivery is tested in queue/worker/processes/processes.realtime.test.ts.
    .filter((name) => methodsOf(name).length > 0 && name !== 'ProcessDelivery');

  expect(Object.keys(cases).sort()).toEqual(needed.sort());
});

it.each(Object.entries(cases))(
  'every method of %s keeps its object when destructured',
  async (name, obtain) => {
    await using world = await World.open();
    const object = (await world.run(obtain(await world.client(), world))) as Record<string, () => unknown>;

    for (const method of methodsOf(name)) {
      const spy = vi.spyOn(Object.getPrototypeOf(object) as typeof object, method).mockReturnThis();
      const { [method]: destructured } = object;
      const receiver = destructured!();
      spy.mockRestore();

      expect(receiver === object, method).toBe(true);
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

it('a spy on release sees the release after the callback', async () => {
  await using world = await World.open();
  const mutex = (await world.client()).mutex('a');

  const { spy } = await world.run(mutex.run((hold) => ({ spy: vi.spyOn(hold, 'release') })));

  expect(spy).toHaveBeenCalledOnce();
});

describe('a bound method', () => {
  class Base {
    readonly name: string;

    constructor(name: string) {
      this.name = name;
      this.describe = boundMethod(this, 'describe');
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
    expect(spy).toHaveBeenCalledOnce();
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
