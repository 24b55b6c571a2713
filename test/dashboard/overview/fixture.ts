import { once } from 'node:events';
import { afterEach, beforeEach, expect } from 'vitest';
import type { Conclave, Delivery, EnqueueOptions, Queue, WorkOptions } from '../../../src/index.js';
import { openOverview } from '../../../src/dashboard/overview/open-overview.js';
import type { Overview } from '../../../src/dashboard/overview/overview.js';
import type {
  Problem,
  QueueView,
  ResourceId,
  View,
  ViewRequest,
} from '../../../src/dashboard/overview/views.js';
import { put } from '../../../src/store/model/operations.js';
import { World } from '../../../src/testing/index.js';
import { mentioning } from '../../support/mentioning.js';

/** The type of the response to a request for the view `Name`. */
type ViewOf<Name, Each = View> = Each extends { readonly view: infer Views }
  ? Name extends Views
    ? Each
    : never
  : never;

export const mails: ResourceId = { namespace: 'conclave', kind: 'queue', name: 'mails' };

/** Matches an entry of `Fixture.problems()` by its severity, and by the names, counts and ages in its text. */
export function problem(severity: Problem['severity'], ...parts: readonly (string | number)[]): string {
  return expect.stringMatching(`^(?=${severity}: )${mentioning(...parts).source}`) as string;
}

/** A World with an overview that runs on its own client. */
export class Fixture {
  world!: World;
  viewer!: Conclave;
  overview!: Overview;
  api!: Conclave;
  worker!: Conclave;

  async read<Name extends View['view']>(
    request: ViewRequest & { readonly view: Name },
  ): Promise<ViewOf<Name>> {
    return (await this.world.run(this.overview.read(request))) as ViewOf<Name>;
  }

  async problems(): Promise<readonly string[]> {
    const { summary } = await this.read({ view: 'home' });
    return summary.problems.map(({ severity, text }) => `${severity}: ${text}`);
  }

  /** Lists each root cause with its consequences, as in `deadlock a > blocked-by-lock mails`. */
  async causes(): Promise<readonly string[]> {
    const { summary } = await this.read({ view: 'home' });
    return summary.problems.map((root) =>
      [root, ...root.consequences].map(({ cause, about }) => `${cause} ${about?.name ?? 'etcd'}`).join(' > '),
    );
  }

  /** Starts a worker, which runs until the world is disposed of. */
  work(
    queue: Queue<number>,
    handler: (job: Delivery<number>) => unknown,
    options: WorkOptions = {},
  ): Promise<void> {
    return this.wait(queue.work(handler, { onError: () => {}, drainTimeoutMs: 0, ...options }));
  }

  /** Enqueues the jobs 0 to `count - 1`, whose ids are their values. */
  async enqueue(name: string, count: number, options: EnqueueOptions = {}): Promise<void> {
    await this.api.queue(name).enqueueAll(times(count, (value) => ({ value, id: `${value}`, ...options })));
  }

  async namespaces(): Promise<readonly string[]> {
    return (await this.read({ view: 'home' })).summary.namespaces.map(({ name }) => name);
  }

  async queues(): Promise<readonly QueueView[]> {
    return (await this.read({ view: 'queues' })).page.rows;
  }

  /** Starts watching. Each view is appended to `views` as it arrives. */
  watch(
    request: ViewRequest,
    signal: AbortSignal = new AbortController().signal,
  ): { views: readonly View[]; ended: Promise<void> } {
    const views: View[] = [];
    const collect = async (): Promise<void> => {
      for await (const view of this.overview.watch(request, signal)) views.push(view);
    };
    return { views, ended: collect() };
  }

  /** Lets an acquisition join the wait queue, where it may remain until the world is disposed of. */
  async wait(acquiring: Promise<unknown>): Promise<void> {
    acquiring.catch(() => {});
    await this.world.settle();
  }

  /** Writes raw keys, as another etcd client would. */
  async putKeys(keys: readonly (string | Uint8Array)[], value = ''): Promise<void> {
    this.world.allowKeys('');
    for (let i = 0; i < keys.length; i += 100)
      await this.world.store.txn({ then: keys.slice(i, i + 100).map((key) => put(key, value)) });
  }
}

/**
 * Sets up a fixture for each test. Call it once per file. A test fails if the overview leaks a watch or a
 * timer.
 */
export function fixtureForEach(): Fixture {
  const fixture = new Fixture();
  beforeEach(async () => {
    fixture.world = await World.open({ trace: false, members: 1 });
    fixture.viewer = await fixture.world.client({ name: 'viewer' });
    fixture.api = await fixture.world.client({ name: 'api' });
    fixture.worker = await fixture.world.client({ name: 'worker' });
    fixture.overview = openOverview(fixture.viewer);
  });
  afterEach(async () => {
    await fixture.overview[Symbol.asyncDispose]();
    await fixture.world[Symbol.asyncDispose]();
  });
  return fixture;
}

/** A handler that hangs until its worker stops. */
export function hang({ signal }: { readonly signal: AbortSignal }): Promise<unknown> {
  return once(signal, 'abort');
}

export function times<T>(length: number, make: (index: number) => T): T[] {
  return Array.from({ length }, (_, index) => make(index));
}
