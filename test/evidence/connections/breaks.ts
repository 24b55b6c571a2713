import { getEventListeners, setMaxListeners } from 'node:events';
import { setImmediate as turn, setTimeout as delay } from 'node:timers/promises';
import { queryObjects } from 'node:v8';

import { systemRuntime } from '../../../src/base/runtime.js';
import { raceSignal } from '../../../src/base/wait.js';
import { type Conclave, connect, type Hold, type Runtime, type WatchNotice } from '../../../src/index.js';
import { Cluster } from '../../support/rig/cluster.js';
import { lacks } from '../../support/rig/etcd-version.js';
import { Proxy } from '../../support/rig/proxy.js';
import { chaosVersion } from '../chaos/rig/version.js';
import { collectGarbage } from '../chaos/client/memory.js';
import { range } from '../chaos/nemesis/targets.js';
import { until } from '../chaos/scenarios/until.js';
import type { EnduranceTest } from './endurance.js';
import { renewed } from './renewals.js';

const password = 'breaks';
const clients = 10;
const batches = 20;
/** The number of batches to ignore while code is compiled and buffers reach their final size. */
const warmUp = 5;

/** Repeatedly resets connections that each carry requests, a watch and a lease. */
export const breaks: EnduranceTest = {
  title:
    'Connections with requests, a watch and a lease are reset repeatedly: all of them recover, and nothing leaks',
  skipReason: () => lacks(chaosVersion),
  async run(report, isLong) {
    const times = isLong ? 500 : 2;
    await using cluster = await Cluster.start({ version: chaosVersion, rootPassword: password });
    const timers = new Set<object>();
    const { signal } = new AbortController();
    setMaxListeners(0, signal);
    const connecting = range(clients).map(() => ResetClient.start(cluster, withoutBackoff(timers), signal));
    const subjects = await Promise.all(connecting);

    const footprints: Footprint[] = [];
    while (footprints.length < batches) {
      await Promise.all(subjects.map((each) => each.resetRepeatedly(times)));
      await delay(100); // lets background cleanup finish
      footprints.push({
        timers: timers.size,
        listeners: getEventListeners(signal, 'abort').length,
        resources: process.getActiveResourcesInfo().length,
        objects: queryObjects(Object, { format: 'count' }),
        bytes: heapBytes(),
      });
    }

    const broken = clients * times;
    report.figure('broken connections', batches * broken);
    report.expect(
      subjects.every(({ isHeld }) => isHeld),
      'a lease was lost',
    );
    for (const [what, most] of Object.entries(maxLeaked) as [keyof Footprint, number][]) {
      const all = footprints.map((each) => each[what]);
      const left = (what === 'bytes' ? slopeOf : medianGrowthOf)(all.slice(warmUp)) / broken;
      report.figure(`${what} left by each`, left.toFixed(3));
      // A short run is too noisy for the heap size, so it checks only the counts.
      if (isLong || what !== 'bytes')
        report.expect(left < most, `${what} after each batch: ${all.join(', ')}`);
    }
    await Promise.all(subjects.map((each) => each[Symbol.asyncDispose]()));
  },
};

interface Footprint {
  readonly timers: number;
  /** The number of listeners on the signal that all calls share. */
  readonly listeners: number;
  /** The number of sockets and other resources that keep a process alive. */
  readonly resources: number;
  readonly objects: number;
  readonly bytes: number;
}

/**
 * The leak thresholds per reset. A leak adds at least one item per reset; `bytes` catches non-objects such as
 * map entries.
 */
const maxLeaked: Footprint = { timers: 0.5, listeners: 0.5, resources: 0.5, objects: 0.5, bytes: 16 };

/** A client whose connection can be reset. */
class ResetClient implements AsyncDisposable {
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

  /** @param signal the signal for all of the client's calls */
  static async start(cluster: Cluster, runtime: Runtime, signal: AbortSignal): Promise<ResetClient> {
    const proxy = await Proxy.start(cluster.endpoints[0]!);
    const client = await connect({ endpoints: [proxy.endpoint], username: 'root', password, runtime });
    const hold = await client.mutex(proxy.endpoint).acquire();
    const subject = new ResetClient(proxy, client, signal, hold);
    await subject.#changes.next();
    return subject;
  }

  get isHeld(): boolean {
    return this.#hold.isHeld();
  }

  async resetRepeatedly(times: number): Promise<void> {
    for (let time = 0; time < times; time++) await this.#breakOnce();
    await until('only the last connection is left', () => this.#proxy.connections === 1);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#client.close();
    await this.#proxy[Symbol.asyncDispose]();
  }

  /** Resets the connection, and waits until requests, the watch and lease renewals work again. */
  async #breakOnce(): Promise<void> {
    const { store } = this.#client;
    const options = { signal: this.#signal };
    const calls = Promise.allSettled([store.put('called', '', options), store.get('called', options)]);
    await turn(); // lets the requests be sent
    this.#proxy.cut();
    const renewal = renewed(this.#proxy.endpoint);
    await calls;
    const { header } = await store.put(this.#hold.key + '/watched', '', options);
    const { value: change } = await this.#changes.next();
    if (change?.revision !== header.revision)
      throw new Error(`received revision ${change?.revision} instead of ${header.revision}`);
    await raceSignal(renewal, this.#hold.signal); // a lost lease is never renewed
  }
}

/** Returns a runtime that retries without backoff and tracks its pending timers. */
function withoutBackoff(timers: Set<object>): Runtime {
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

/**
 * Returns the median growth per sample. A leak grows with every batch, whereas a client's first periodic resync, after
 * 15 s, creates some objects only once.
 */
function medianGrowthOf(values: readonly number[]): number {
  const steps = values.slice(1).map((value, i) => value - (values[i] ?? 0));
  return steps.sort((a, b) => a - b)[Math.floor(steps.length / 2)] ?? 0;
}

/** Returns the slope of the least-squares line, which is the growth per sample. */
function slopeOf(values: readonly number[]): number {
  const middle = (values.length - 1) / 2;
  const mean = values.reduce((sum, value) => sum + value, 0) / values.length;
  const weights = values.map((_, i) => i - middle);
  const covariance = values.reduce((sum, value, i) => sum + (weights[i] ?? 0) * (value - mean), 0);
  return covariance / weights.reduce((sum, weight) => sum + weight ** 2, 0);
}
