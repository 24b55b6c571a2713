import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { systemRuntime } from '../../../src/base/runtime.js';
import { EtcdTransport } from '../../../src/transport/etcd/transport.js';
import { Cluster } from '../../support/rig/cluster.js';
import { GoBuild, type GoProgram } from '../../support/rig/go-program.js';
import { guardMs, pollOptions } from '../../support/rig/timeouts.js';
import { RecordingTransport } from '../../support/rig/recording-transport.js';
import { RecipeClient, text } from './recipe-fixture.js';

let go: GoBuild;
let cluster: Cluster;
let transport: RecordingTransport;
let ours: RecipeClient;
let path: string;

beforeAll(async () => {
  go = await GoBuild.make();
  cluster = await Cluster.start({ members: 3 });
  const { endpoints } = cluster;
  transport = new RecordingTransport(
    new EtcdTransport({ endpoints, runtime: systemRuntime, dialTimeoutMs: 5_000 }),
  );
  ours = new RecipeClient(transport);
}, 5 * guardMs);

afterAll(async () => {
  await ours.close();
  await cluster.dispose();
  await go[Symbol.asyncDispose]();
});

beforeEach((context) => {
  if (go.lacks !== undefined) context.skip(go.lacks);
  path = `recipes/${randomUUID()}`;
});

/** Starts a Go program and waits until it accepts commands. */
async function program(): Promise<GoProgram> {
  const theirs = go.start(cluster.endpoints, 20, 'recipes', path);
  await theirs.lines(1);
  return theirs;
}

/** Resolves once one more of our calls is waiting for an item. */
async function untilWatching(before: number): Promise<void> {
  await vi.waitFor(() => expect(transport.watchesCreated).toBe(before + 1), pollOptions);
}

describe('a queue shared with a Go program', { timeout: 2 * guardMs }, () => {
  it('delivers items from Go to Conclave in order', async () => {
    await using theirs = await program();
    for (const value of ['a', 'b', 'c']) expect(await theirs.request(`enqueue ${value}`)).toBe('enqueued');
    const queue = ours.queue(path);
    expect([await text(queue.dequeue()), await text(queue.dequeue()), await text(queue.dequeue())]).toEqual([
      'a',
      'b',
      'c',
    ]);
  });

  it('delivers items from Conclave to Go in order', async () => {
    await using theirs = await program();
    for (const value of ['a', 'b', 'c']) await ours.queue(path).enqueue(value);
    for (const value of ['a', 'b', 'c']) expect(await theirs.request('dequeue')).toBe(`dequeued ${value}`);
    expect(await ours.keysBelow(path)).toEqual([]);
  });

  // guarantees.md: recipe-queue-once
  it('has a single order when both enqueue', async () => {
    await using theirs = await program();
    for (let i = 0; i < 6; i += 2) {
      await ours.queue(path).enqueue(String(i));
      await theirs.request(`enqueue ${i + 1}`);
    }
    const dequeued = [];
    for (let i = 0; i < 3; i++)
      dequeued.push(await theirs.request('dequeue'), await text(ours.queue(path).dequeue()));
    expect(dequeued).toEqual(['dequeued 0', '1', 'dequeued 2', '3', 'dequeued 4', '5']);
  });

  it('wakes Conclave when Go enqueues', async () => {
    await using theirs = await program();
    const before = transport.watchesCreated;
    const waiting = text(ours.queue(path).dequeue());
    await untilWatching(before);
    await theirs.request('enqueue late');
    expect(await waiting).toBe('late');
  });

  it('wakes Go when Conclave enqueues', async () => {
    await using theirs = await program();
    const response = theirs.request('dequeue');
    await ours.queue(path).enqueue('late');
    expect(await response).toBe('dequeued late');
  });

  // guarantees.md: recipe-queue-once
  it('delivers each item to exactly one of several competing consumers', async () => {
    await using theirs = await program();
    await using others = await program();
    const values = Array.from({ length: 60 }, (_, i) => String(i));
    const dequeued: string[] = [];
    const dequeueInNode = async (): Promise<void> => {
      for (let i = 0; i < 20; i++) dequeued.push(await text(ours.queue(path).dequeue()));
    };
    const dequeueInGo = async (program: GoProgram): Promise<void> => {
      for (let i = 0; i < 20; i++) dequeued.push((await program.request('dequeue')).replace('dequeued ', ''));
    };
    const dequeuing = Promise.all([dequeueInNode(), dequeueInGo(theirs), dequeueInGo(others)]);
    for (const value of values) await ours.queue(path).enqueue(value);
    await dequeuing;
    expect(dequeued.sort((a, b) => Number(a) - Number(b))).toEqual(values);
    expect(await ours.keysBelow(path)).toEqual([]);
  });
});

describe('a priority queue shared with a Go program', { timeout: 2 * guardMs }, () => {
  it('delivers items from both to Conclave, lowest priority number first', async () => {
    await using theirs = await program();
    const queue = ours.priorityQueue(path);
    await theirs.request('enqueue-priority 7 c');
    await queue.enqueue('d', 7);
    await theirs.request('enqueue-priority 7 e');
    await queue.enqueue('f', 65_535);
    await theirs.request('enqueue-priority 0 a');
    await queue.enqueue('b', 0);
    const dequeued = [];
    for (let i = 0; i < 6; i++) dequeued.push(await text(queue.dequeue()));
    expect(dequeued.join('')).toBe('abcdef');
  });

  it('delivers items from both to Go, lowest priority number first', async () => {
    await using theirs = await program();
    const queue = ours.priorityQueue(path);
    await queue.enqueue('c', 7);
    await theirs.request('enqueue-priority 7 d');
    await queue.enqueue('e', 7);
    await theirs.request('enqueue-priority 3 a');
    await queue.enqueue('b', 3);
    for (const value of ['a', 'b', 'c', 'd', 'e'])
      expect(await theirs.request('dequeue-priority')).toBe(`dequeued ${value}`);
  });

  // guarantees.md: recipe-queue-once
  it('loses and duplicates nothing when both enqueue concurrently at the same priority', async () => {
    await using theirs = await program();
    await using others = await program();
    const fill = async (program: GoProgram, name: string): Promise<void> => {
      for (let i = 0; i < 15; i++) await program.request(`enqueue-priority 5 ${name}${i}`);
    };
    const enqueueInNode = async (): Promise<void> => {
      for (let i = 0; i < 15; i++) await ours.priorityQueue(path).enqueue(`ours${i}`, 5);
    };
    await Promise.all([fill(theirs, 'theirs'), fill(others, 'others'), enqueueInNode()]);
    const dequeued: string[] = [];
    for (let i = 0; i < 45; i++) dequeued.push(await text(ours.priorityQueue(path).dequeue()));
    for (const name of ['ours', 'theirs', 'others']) {
      const inOrder = Array.from({ length: 15 }, (_, i) => `${name}${i}`);
      expect(dequeued.filter((value) => value.startsWith(name))).toEqual(inOrder);
    }
  });

  it('wakes each side when the other enqueues', async () => {
    await using theirs = await program();
    const before = transport.watchesCreated;
    const waiting = text(ours.priorityQueue(path).dequeue());
    await untilWatching(before);
    await theirs.request('enqueue-priority 9 late');
    expect(await waiting).toBe('late');
    const response = theirs.request('dequeue-priority');
    await ours.priorityQueue(path).enqueue('later', 9);
    expect(await response).toBe('dequeued later');
  });
});

describe("Go's barrier", { timeout: 2 * guardMs }, () => {
  it('is a single key without a lease that exists only while the barrier is closed', async () => {
    await using theirs = await program();
    expect(await theirs.request('hold')).toBe('held');
    expect(await theirs.request('hold')).toBe('held already');
    expect((await ours.store.get(path)).kvs).toMatchObject([{ value: new Uint8Array(), lease: 0n }]);
    expect(await theirs.request('release')).toBe('released');
    expect((await ours.store.get(path)).kvs).toEqual([]);
    expect(await theirs.request('wait')).toBe('passed');
  });
});
