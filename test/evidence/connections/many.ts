import { setTimeout as delay } from 'node:timers/promises';

import { type Conclave, connect, prefix, put } from '../../../src/index.js';
import { Cluster } from '../../support/rig/cluster.js';
import { lacks } from '../../support/rig/etcd-version.js';
import { Proxy } from '../../support/rig/proxy.js';
import { range } from '../chaos/nemesis/targets.js';
import { chaosVersion } from '../chaos/rig/version.js';
import { until } from '../chaos/scenarios/until.js';
import type { EnduranceTest } from './endurance.js';

/** The maximum number of operations in an etcd transaction. */
const maxPuts = 128;

/** Runs many leases and watches on one connection, which is reset halfway through. */
export const many: EnduranceTest = {
  title:
    'Thousands of leases and watches on one connection that is reset once: no lease is lost, and each watch receives each change exactly once',
  skipReason: () => lacks(chaosVersion),
  async run(report, isLong) {
    const { leases, ttlSeconds, watches, rounds, roundMs } = isLong
      ? { leases: 1_000, ttlSeconds: 3, watches: 20_000, rounds: 30, roundMs: 20_000 }
      : { leases: 100, ttlSeconds: 10, watches: 2_000, rounds: 10, roundMs: 500 };
    await using cluster = await Cluster.start({ version: chaosVersion });
    await using proxy = await Proxy.start(cluster.endpoints[0]!);
    await using client = await connect(proxy.endpoint);
    await using writer = await connect({ endpoints: cluster.endpoints });
    const errors: unknown[] = [];
    const end = (error: unknown): void => void errors.push(error);
    const watched = range(watches).map((i) => new WatchedKey(`watched/${i}`));
    for (const key of watched) key.watch(client).catch(end);
    await until('all watches are created', () => watched.every(({ isWatched }) => isWatched));
    for (const i of range(leases)) {
      const { id } = await client.store.lease.grant({ ttlSeconds });
      keep(client, id, ttlSeconds).catch(end);
      await client.store.put(`kept/${i}`, '', { lease: id });
    }

    for (const round of range(rounds)) {
      const changing = changeAll(writer, watched, roundMs);
      if (round === rounds / 2) proxy.cut();
      await changing;
    }
    await until('all watches are notified', () => watched.every(({ isNotified }) => isNotified)).catch(end);
    const { count: kept } = await writer.store.get(prefix('kept/'), { countOnly: true }); // these keys are deleted with their leases
    const wrong = watched.filter(({ isCorrect }) => !isCorrect);

    report.figure('leases kept', `${kept} of ${leases}`);
    report.figure(
      'watches with the correct events',
      `${watches - wrong.length} of ${watches}, of ${rounds} changes each`,
    );
    report.figure('connections', proxy.accepted);
    report.expect(kept === leases, `${leases - kept} leases were lost`);
    report.expect(errors.length === 0, `${errors.length} have ended, the first by ${String(errors[0])}`);
    report.expect(wrong.length === 0, `wrong events: ${wrong.slice(0, 3).join('; ')}`);
  },
};

/** Renews a lease indefinitely. Never resolves. */
async function keep({ store }: Conclave, id: bigint, ttlSeconds: number): Promise<void> {
  const renewals = store.lease.keepAlive(id, { ttlSeconds });
  while (!(await renewals.next()).done);
}

/** Writes every key, spread over `lengthMs`, because renewals queue behind earlier writes. */
async function changeAll({ store }: Conclave, keys: readonly WatchedKey[], lengthMs: number): Promise<void> {
  for (let at = 0; at < keys.length; at += maxPuts) {
    const some = keys.slice(at, at + maxPuts);
    const { header } = await store.txn({ then: some.map(({ name }) => put(name, '')) });
    for (const key of some) key.changed(header.revision);
    await delay((lengthMs * some.length) / keys.length);
  }
}

/** The revisions at which a key was written, and the revisions that its watch reported. */
class WatchedKey {
  readonly name: string;
  readonly #changes: bigint[] = [];
  readonly #received: bigint[] = [];
  isWatched = false;

  constructor(name: string) {
    this.name = name;
  }

  /** Never resolves. */
  async watch({ store }: Conclave): Promise<void> {
    for await (const notice of store.watch(this.name)) {
      if (notice.kind === 'events') this.#received.push(...notice.events.map(({ kv }) => kv.modRevision));
      else this.isWatched = true;
    }
  }

  changed(revision: bigint): void {
    this.#changes.push(revision);
  }

  get isNotified(): boolean {
    return this.#received.length >= this.#changes.length;
  }

  get isCorrect(): boolean {
    return this.#received.join() === this.#changes.join();
  }

  toString(): string {
    return `${this.name} changed at ${this.#changes.join()}, but its watch received ${this.#received.join()}`;
  }
}
