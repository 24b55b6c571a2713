import { describe, expect, it } from 'vitest';
import {
  type Conclave,
  type Delivery,
  prefix,
  type QueueOptions,
  type WorkOptions,
} from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { libraryOf } from '../../evidence/simulation/released.js';
import { isFullSize } from '../../support/full-size.js';
import { releasesBefore, releasesSince, sampleOfReleases } from './released.js';

const handlerMs = 100;
const hour = 3_600_000;
/** A release finds a group with a free slot at its next periodic check. */
const checkMs = 65_000;

/** The processes of any versions that share one queue, and the starts of its jobs. */
class Deployment implements AsyncDisposable {
  readonly world: World;
  readonly errors: unknown[] = [];
  readonly #starts: { readonly value: string; readonly at: number }[] = [];
  readonly #clients: Conclave[] = [];

  constructor(world: World) {
    this.world = world;
  }

  static async open(): Promise<Deployment> {
    return new Deployment(await World.open({ trace: false }));
  }

  client(version: string): Conclave {
    const { transport, runtime } = this.world.peer();
    this.#clients.push(libraryOf(version).open(transport, { runtime }));
    return this.#clients.at(-1)!;
  }

  /** @returns a function that lets the running jobs finish, and closes the client */
  work(
    version: string,
    options: QueueOptions = {},
    work: Pick<WorkOptions, 'rate'> = {},
  ): () => Promise<void> {
    const client = this.client(version);
    const stop = new AbortController();
    const onError = (error: unknown): void => void this.errors.push(error);
    const handler = ({ value }: Delivery): Promise<void> => {
      this.#starts.push({ value: String(value), at: this.world.now() });
      return new Promise((resolve) => client.store.runtime.setTimer(handlerMs, resolve));
    };
    const working = client
      .queue('q', options)
      .work(handler, { ...work, concurrency: 8, signal: stop.signal, onError })
      .catch(onError);
    return async () => {
      stop.abort();
      await this.world.run(working.then(() => client.close()));
    };
  }

  started(group = ''): string[] {
    return this.#starts.map(({ value }) => value).filter((value) => value.startsWith(group));
  }

  /** Returns the most starts of a group in any window. */
  mostIn(windowMs: number, group = ''): number {
    const times = this.#starts.filter(({ value }) => value.startsWith(group)).map(({ at }) => at);
    return Math.max(...times.map((from) => times.filter((at) => at >= from && at < from + windowMs).length));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.world.run(Promise.all(this.#clients.map((client) => client.close())));
    await this.world[Symbol.asyncDispose]();
  }
}

const valuesOf = (name: string, length = 6): string[] => Array.from({ length }, (_, i) => `${name} ${i}`);
const jobsOf = (group: string): { value: string; group: string }[] =>
  valuesOf(group).map((value) => ({ value, group }));
const ungrouped = (length: number): { value: string }[] =>
  valuesOf('job', length).map((value) => ({ value }));

describe.each(releasesBefore('26dedad'))('%s, which ignores stored limits', (commit) => {
  it.each(['after', 'before'])(
    'a rollback runs every held-back job once and in order, if its worker starts %s the new one exits',
    async (when) => {
      await using fleet = await Deployment.open();
      const { world } = fleet;
      const operator = fleet.client('current');
      const queue = operator.queue('q');
      const groups = ['paused', 'timed', 'throttled', 'default', 'overtaken'];
      await world.run(queue.enqueueAll(groups.flatMap(jobsOf)));
      await world.run(queue.enqueue('urgent', { group: 'overtaken', priority: 9 }));
      await world.run(queue.pause({ group: 'paused' })); // its first job yields the slot
      await world.run(queue.pause({ group: 'timed', forMs: hour }));
      await world.run(queue.setLimits({ group: 'throttled', concurrency: 3, rate: { max: 2, perMs: hour } }));
      await world.run(queue.setLimits({ concurrency: 4, rate: { max: 10, perMs: hour } }));
      await world.run(operator.close());
      const stop = fleet.work('current', { groupRate: { max: 1, perMs: hour } });
      await world.advance(2_000);
      expect(fleet.started().sort()).toEqual(['default 0', 'throttled 0', 'throttled 1', 'urgent']);

      if (when === 'after') await stop();
      fleet.work(commit);
      await world.advance(1_000);
      await stop();
      await world.advance(checkMs);

      for (const group of groups) expect(fleet.started(group)).toEqual(valuesOf(group));
      expect(fleet.errors).toEqual([]);
      expect((await world.store.get(prefix('conclave/queue/q/slot'))).count).toBe(0);
    },
  );

  it('its worker runs the jobs that are ready under an override, and the next upgrade restores the limits', async () => {
    await using fleet = await Deployment.open();
    const { world } = fleet;
    const queue = fleet.client('current').queue('q');
    await world.run(queue.setLimits({ group: 'a', concurrency: 3, rate: { max: 4, perMs: hour } }));
    await world.run(queue.enqueueAll(jobsOf('a')));
    const stop = fleet.work(commit);
    await world.advance(2_000);
    await stop();
    expect(fleet.started()).toEqual(valuesOf('a'));

    fleet.work('current');
    await world.run(queue.enqueueAll(jobsOf('a')));
    await world.advance(2_000);

    expect(fleet.started()).toHaveLength(6 + 4);
    expect(fleet.errors).toEqual([]);
  });

  it('its pause does not extend a timed pause, because it keeps any pause that exists', async () => {
    await using fleet = await Deployment.open();
    const { world } = fleet;
    const queue = fleet.client('current').queue('q');
    fleet.work('current');
    await world.run(queue.pause({ forMs: 2_000 }));

    await world.run(fleet.client(commit).queue('q').pause());
    await world.advance(5_000);

    expect((await world.run(queue.limits())).paused).toBeUndefined();
  });
});

describe.each(releasesSince('26dedad'))('%s, which obeys stored limits', (commit) => {
  it.each([
    [commit, 'current'],
    ['current', commit],
  ])('the limits that %s sets hold while %s joins and then replaces it', async (one, other) => {
    await using fleet = await Deployment.open();
    const { world } = fleet;
    const queue = fleet.client(one).queue('q');
    const options = { groupConcurrency: 2, groupRate: { max: 2, perMs: 2_000 } };
    const groups = ['paused', 'throttled', 'serial', 'default'];
    await world.run(queue.pause({ group: 'paused', forMs: 6_000 }));
    await world.run(queue.setLimits({ group: 'throttled', rate: { max: 1, perMs: 2_000 } }));
    await world.run(queue.setLimits({ group: 'serial', concurrency: 1 }));
    await world.run(queue.enqueueAll(groups.flatMap(jobsOf)));

    const stop = fleet.work(one, options);
    await world.advance(1_000);
    fleet.work(other, options);
    await world.advance(2_000);
    await stop();
    await world.advance(2_500);
    expect(fleet.started('paused')).toEqual([]);
    await world.advance(15_000);

    for (const group of groups) expect(fleet.started(group).sort()).toEqual(valuesOf(group));
    expect(groups.map((group) => fleet.mostIn(2_000, group))).toEqual([2, 1, 2, 2]);
    expect(fleet.mostIn(handlerMs, 'serial')).toBe(1);
    expect(fleet.errors).toEqual([]);
  });
});

const tested = isFullSize ? releasesSince() : sampleOfReleases();

describe.each(tested)('flow control and %s', (commit, release) => {
  it('its worker beside a new one runs each job of a limited queue once', async () => {
    await using fleet = await Deployment.open();
    const { world } = fleet;
    const queue = fleet.client('current').queue('q');
    fleet.work(commit);
    fleet.work('current', { groupRate: { max: 2, perMs: 1_000 } });
    await world.run(queue.setLimits({ concurrency: 2 }));
    await world.run(queue.setLimits({ group: 'a', rate: { max: 1, perMs: 1_000 } }));
    await world.run(queue.enqueueAll(['a', 'b', 'c'].flatMap(jobsOf)));
    await world.run(queue.pause({ group: 'b', forMs: 3_000 }));

    await world.advance(10_000);

    for (const group of ['a', 'b', 'c']) expect(fleet.started(group)).toEqual(valuesOf(group));
    expect(fleet.errors).toEqual([]);
  });

  it.each(['producer', 'maintainer'])('its %s does not let new workers exceed a limit', async (role) => {
    await using fleet = await Deployment.open();
    const { world } = fleet;
    const released = fleet.client(commit).queue('q', { groupConcurrency: 4 });
    if (role === 'maintainer') {
      // A job in progress keeps the process in charge of maintenance.
      await world.run(released.enqueue('long'));
      await world.run(released.receive());
      await world.advance(5_000);
    }
    const maintainers = prefix(`conclave/queue/q/${release.isAtLeast('eed2243') ? 'keepers' : 'upkeep'}/`);
    const [maintainer] = (await world.store.get(maintainers)).kvs;
    const queue = fleet.client('current').queue('q');
    await world.run(queue.pause({ group: 'paused' }));
    await world.run(queue.setLimits({ group: 'throttled', rate: { max: 1, perMs: 2_000 } }));
    await world.run(queue.setLimits({ group: 'serial', concurrency: 1 }));
    for (let i = 0; i < 2; i++)
      fleet.work('current', { groupConcurrency: 2, groupRate: { max: 3, perMs: 2_000 } });
    const groups = ['paused', 'throttled', 'serial', 'default'];

    for (const { value, group } of groups.flatMap(jobsOf))
      await world.run(released.enqueue(value, { group, delayMs: value.endsWith('5') ? 500 : 0 }));
    await world.advance(15_000);

    expect(fleet.started()).toHaveLength(18);
    expect(fleet.mostIn(2_000, 'throttled')).toBe(1);
    expect(fleet.mostIn(handlerMs, 'serial')).toBe(1);
    expect([fleet.mostIn(handlerMs, 'default'), fleet.mostIn(2_000, 'default')]).toEqual([2, 3]);
    const revision = async (): Promise<bigint> => (await world.store.get('any')).header.revision;
    const before = await revision();
    await world.advance(checkMs);
    expect((await revision()) - before).toBeLessThan(30); // the versions do not keep moving the paused jobs
    expect(fleet.started('paused')).toEqual([]);
    if (role === 'maintainer') expect((await world.store.get(maintainers)).kvs).toContainEqual(maintainer);
    await world.run(queue.resume({ group: 'paused' }));
    await world.advance(5_000);
    for (const group of groups) expect(fleet.started(group).sort()).toEqual(valuesOf(group));
    expect(fleet.started('throttled')).toEqual(valuesOf('throttled'));
    expect(fleet.errors).toEqual([]);
  });

  it.each([{}, { forMs: hour }])('its worker obeys pause(%o), and it can resume the queue', async (pause) => {
    await using fleet = await Deployment.open();
    const { world } = fleet;
    const released = fleet.client(commit).queue('q');
    fleet.work(commit);
    await world.advance(1_000);
    await world.run(fleet.client('current').queue('q').pause(pause));
    await world.run(released.enqueueAll(ungrouped(3)));
    await world.advance(5_000);
    expect(fleet.started()).toEqual([]);
    expect(await world.run(released.inspect())).toMatchObject({ isPaused: true, workers: 1 });

    await world.run(released.resume());
    await world.advance(1_000);

    expect(fleet.started()).toHaveLength(3);
  });

  it.each(['pause', 'postpone'])('a timed pause from %s ends after a rollback', async (method) => {
    await using fleet = await Deployment.open();
    const { world } = fleet;
    const current = fleet.client('current');
    const queue = current.queue('q');
    await world.run(queue.enqueueAll(ungrouped(3)));
    await world.run(
      method === 'pause'
        ? queue.pause({ forMs: 10_000 })
        : queue.receive().then((job) => job.postpone({ delayMs: 10_000, pause: 'queue' })),
    );
    await world.run(current.close());

    fleet.work(commit);
    await world.advance(9_900);
    expect(fleet.started()).toEqual([]);
    await world.advance(2_100);
    expect(fleet.started()).toHaveLength(3);
  });

  it('its maxRunning shares the permits of a stored concurrency', async () => {
    await using fleet = await Deployment.open();
    const queue = fleet.client('current').queue('q');
    await fleet.world.run(queue.setLimits({ concurrency: 2 }));
    fleet.work(commit, { maxRunning: 2 });
    fleet.work('current');

    await fleet.world.run(queue.enqueueAll(ungrouped(20)));
    await fleet.world.advance(3_000);

    expect([fleet.started().length, fleet.mostIn(handlerMs)]).toEqual([20, 2]);
  });
});

describe.each(releasesSince('eed2243'))('the rate of a worker of %s', (commit) => {
  const rate = { max: 10, perMs: 5_000 };

  it('shares the tokens of an equal stored rate', async () => {
    await using fleet = await Deployment.open();
    const queue = fleet.client('current').queue('q');
    await fleet.world.run(queue.setLimits({ rate }));
    fleet.work(commit, {}, { rate });
    fleet.work('current');

    await fleet.world.run(queue.enqueueAll(ungrouped(40)));
    await fleet.world.advance(6 * rate.perMs);

    expect([fleet.started().length, fleet.mostIn(rate.perMs)]).toEqual([40, 10]);
  });

  it.each(['exited', 'waiting'])(
    'gives way to a shorter window if it is %s, and still binds it',
    async (fate) => {
      await using fleet = await Deployment.open();
      const { world } = fleet;
      const hourly = { rate: { max: 10, perMs: hour } };
      await world.run(fleet.client(commit).queue('q').enqueueAll(ungrouped(100)));
      const stopReleased = fleet.work(commit, {}, hourly);
      await world.advance(1_000);
      const unused = hourly.rate.max - fleet.started().length;
      if (fate === 'exited') await stopReleased();

      const stop = fleet.work('current', {}, { rate });
      await world.advance(4 * rate.perMs);
      await stop();

      const { length } = fleet.started();
      expect(length).toBeGreaterThanOrEqual(30);
      expect(fleet.mostIn(rate.perMs)).toBeLessThanOrEqual(10);
      fleet.work(commit, {}, hourly);
      await world.advance(3 * rate.perMs);
      expect(fleet.started().length).toBeLessThanOrEqual(length + unused);
    },
  );
});
