import { getEventListeners, setMaxListeners } from 'node:events';
import { setImmediate as turn, setTimeout as delay } from 'node:timers/promises';
import { queryObjects } from 'node:v8';

import { systemRuntime } from '../../../src/base/runtime.js';
import { type Conclave, connect, type Hold, type Runtime, type WatchNotice } from '../../../src/index.js';
import { Cluster } from '../../support/rig/cluster.js';
import { Proxy } from '../../support/rig/proxy.js';
import { collectGarbage } from '../chaos/client/memory.js';
import { range } from '../chaos/nemesis/targets.js';
import { until } from '../chaos/scenarios/until.js';
import type { Endurance } from './endurance.js';
import { renewed } from './renewals.js';

const password = 'breaks';
const clients = 10;
const batches = 20;
/** Until then code is compiled, and buffers find their size. */
const warmUp = 5;

/** Connections that break over and over, with calls, a watch and a lease on each. */
export const breaks: Endurance = {
  title:
    'Connections that break over and over under calls, a watch and a lease: all goes on, and nothing is left of the broken ones',
  lack: () => undefined,
  async run(stand, isLong) {
    const times = isLong ? 500 : 2;
    await using cluster = await Cluster.start({ rootPassword: password });
    const timers = new Set<object>();
    const { signal } = new AbortController();
    setMaxListeners(0, signal);
    const connecting = range(clients).map(() => Sufferer.start(cluster, impatient(timers), signal));
    const sufferers = await Promise.all(connecting);

    const footprints: Footprint[] = [];
    while (footprints.length < batches) {
      await Promise.all(sufferers.map((each) => each.suffer(times)));
      await delay(100); // for what ends in the background
      footprints.push({
        timers: timers.size,
        listeners: getEventListeners(signal, 'abort').length,
        resources: process.getActiveResourcesInfo().length,
        objects: queryObjects(Object, { format: 'count' }),
        bytes: heapBytes(),
      });
    }

    const broken = clients * times;
    stand.figure('broken connections', batches * broken);
    stand.expect(
      sufferers.every(({ isHeld }) => isHeld),
      'a lease was lost',
    );
    for (const [what, most] of Object.entries(mostLeft) as [keyof Footprint, number][]) {
      const all = footprints.map((each) => each[what]);
      const left = slopeOf(all.slice(warmUp)) / broken;
      stand.figure(`${what} left by each`, left.toFixed(3));
      // Of a few breaks no more can be said than that they leave no object.
      if (isLong || what !== 'bytes')
        stand.expect(left < most, `${what} after each batch: ${all.join(', ')}`);
    }
    await Promise.all(sufferers.map((each) => each[Symbol.asyncDispose]()));
  },
};

interface Footprint {
  readonly timers: number;
  /** On the signal that all calls share. */
  readonly listeners: number;
  /** Sockets, and what else keeps a process alive. */
  readonly resources: number;
  readonly objects: number;
  readonly bytes: number;
}

/** Whatever each break leaves is at least one of these; the bytes are for what is no object, such as an entry of a map. */
const mostLeft: Footprint = { timers: 0.5, listeners: 0.5, resources: 0.5, objects: 0.5, bytes: 16 };

/** A client with a connection of its own, to be broken. */
class Sufferer implements AsyncDisposable {
  readonly #proxy: Proxy;
  readonly #client: Conclave;
  readonly #signal: AbortSignal;
  readonly #hold: Hold;
  readonly #changes: AsyncGenerator<WatchNotice, void, undefined>;

  private constructor(proxy: Proxy, client: Conclave, signal: AbortSignal, hold: Hold) {
    this.#proxy = proxy;
    this.#client = client;
    this.#signal = signal;
    this.#hold = hold;
    this.#changes = client.store.watch(hold.key + '/watched');
  }

  /** @param signal of all of its calls */
  static async start(cluster: Cluster, runtime: Runtime, signal: AbortSignal): Promise<Sufferer> {
    const proxy = await Proxy.start(cluster.endpoints[0]!);
    const client = await connect({ endpoints: [proxy.endpoint], username: 'root', password, runtime });
    const hold = await client.mutex(proxy.endpoint).acquire();
    const sufferer = new Sufferer(proxy, client, signal, hold);
    await sufferer.#changes.next();
    return sufferer;
  }

  get isHeld(): boolean {
    return this.#hold.isHeld();
  }

  async suffer(times: number): Promise<void> {
    for (let time = 0; time < times; time++) await this.#breakOnce();
    await until('only the last connection is left', () => this.#proxy.connections === 1);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#client.close();
    await this.#proxy[Symbol.asyncDispose]();
  }

  /** Resolves when everything goes on: a call, the watch, and the renewals. */
  async #breakOnce(): Promise<void> {
    const { store } = this.#client;
    const options = { signal: this.#signal };
    const calls = Promise.allSettled([store.put('called', '', options), store.get('called', options)]);
    await turn(); // they are sent
    this.#proxy.cut();
    const renewal = renewed(this.#proxy.endpoint);
    await calls;
    const { header } = await store.put(this.#hold.key + '/watched', '', options);
    const { value: change } = await this.#changes.next();
    if (change?.revision !== header.revision)
      throw new Error(`told of ${change?.revision} instead of ${header.revision}`);
    await renewal;
  }
}

/** Takes no pauses, and counts its timers. */
function impatient(timers: Set<object>): Runtime {
  return {
    ...systemRuntime,
    random: () => 0,
    setTimer(delayMs, callback, options) {
      const timer = systemRuntime.setTimer(
        delayMs,
        () => {
          timers.delete(timer);
          callback();
        },
        options,
      );
      timers.add(timer);
      return {
        cancel: () => {
          timers.delete(timer);
          timer.cancel();
        },
      };
    },
  };
}

function heapBytes(): number {
  collectGarbage();
  return process.memoryUsage().heapUsed;
}

/** Of the line that fits best: by how much each value exceeds the one before. */
function slopeOf(values: readonly number[]): number {
  const middle = (values.length - 1) / 2;
  const mean = values.reduce((sum, value) => sum + value, 0) / values.length;
  const weights = values.map((_, i) => i - middle);
  const covariance = values.reduce((sum, value, i) => sum + (weights[i] ?? 0) * (value - mean), 0);
  return covariance / weights.reduce((sum, weight) => sum + weight ** 2, 0);
}
