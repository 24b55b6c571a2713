import { connect, type Conclave, prefix } from '../../../../src/index.js';
import { Cluster } from '../../../support/rig/cluster.js';
import { Proxy } from '../../../support/rig/proxy.js';
import { type Method, TransportError } from '../../../../src/store/transport.js';
import { chaosVersion } from '../rig/version.js';
import { namespace } from '../testbed.js';
import { Watched } from './clients.js';
import type { Scenario, ScenarioReport } from './scenario.js';
import { until } from './until.js';

/** Longer than any wait in this scenario, so lease expiry never cleans anything up. */
const sessionTtlMs = 120_000;

/** A call whose response is lost. */
interface Case {
  readonly name: string;
  /** The method whose first response is lost. @default 'txn' */
  readonly method?: Method;
  /** The probe point just before the targeted request. @default the first request is targeted */
  readonly sends?: string;
  /** Makes the call once, and returns a description of the problem, if any. */
  run(testbed: Setting): Promise<string | undefined>;
}

interface Setting {
  /** The client whose responses are lost. */
  readonly proxied: Conclave;
  readonly direct: Conclave;
  /** A unique resource name. */
  readonly name: string;
  /** Runs a call. Once its request is sent, responses are dropped and the connection is reset. */
  readonly losing: <T>(work: () => Promise<T>) => Promise<T>;
}

const keysBelow = async (conclave: Conclave, path: string): Promise<number> =>
  (await conclave.store.get(prefix(`${namespace}/${path}`), { countOnly: true })).count;

const cases: readonly Case[] = [
  {
    name: 'grant of a lease',
    method: 'leaseGrant',
    async run({ proxied, direct, losing }) {
      const before = (await direct.store.lease.list()).leases.length;
      const session = await losing(() => proxied.withSession({ ttlMs: 30_000 }));
      const granted = (await direct.store.lease.list()).leases.length - before;
      await session.close();
      return granted === 1 ? undefined : `${granted} leases instead of one`;
    },
  },
  {
    name: 'acquire',
    sends: 'ticket.take',
    async run({ proxied, direct, name, losing }) {
      const hold = await losing(() => proxied.mutex(name).acquire());
      const tickets = await keysBelow(direct, `lock/${name}/`);
      await hold.release();
      return tickets === 1 ? undefined : `${tickets} tickets instead of one`;
    },
  },
  {
    name: 'tryAcquire',
    sends: 'ticket.take',
    async run({ proxied, name, losing }) {
      const hold = await losing(() => proxied.mutex(name).tryAcquire());
      await hold?.release();
      return hold ? undefined : 'rejected although the lock was free';
    },
  },
  {
    name: 'release',
    sends: 'hold.release',
    async run({ proxied, direct, name, losing }) {
      const hold = await proxied.mutex(name).acquire();
      await losing(() => hold.release());
      const next = await direct.mutex(name).tryAcquire();
      await next?.release();
      return next ? undefined : 'it is still held';
    },
  },
  {
    name: 'enqueue',
    sends: 'once.send',
    async run({ proxied, direct, name, losing }) {
      const { created, id } = await losing(() => proxied.queue(name).enqueue('value'));
      const jobs = await keysBelow(direct, `queue/${name}/job/`);
      await direct.queue(name).cancel(id);
      return created && jobs === 1 ? undefined : `created: ${created}, ${jobs} jobs instead of one`;
    },
  },
  {
    name: 'claim',
    sends: 'queue.claim',
    async run({ proxied, direct, name, losing }) {
      await direct.queue(name).enqueue('value');
      const delivery = await losing(() => proxied.queue(name).receive());
      const { running } = await direct.queue(name).inspect();
      await delivery.ack();
      return delivery.attempt === 1 && running.length === 1
        ? undefined
        : `attempt ${delivery.attempt}, ${running.length} jobs run`;
    },
  },
  {
    name: 'ack',
    async run({ proxied, direct, name, losing }) {
      await direct.queue(name).enqueue('value');
      const delivery = await proxied.queue(name).receive();
      await losing(() => delivery.ack());
      const jobs = await keysBelow(direct, `queue/${name}/job/`);
      return jobs === 0 ? undefined : 'the job still exists';
    },
  },
  {
    name: 'proclaim',
    async run({ proxied, direct, name, losing }) {
      const leadership = await proxied.election(name).campaign('first');
      await losing(() => leadership.proclaim('second'));
      const pair = (await direct.store.get(leadership.key)).kvs[0];
      const leader = await direct.election(name).leader();
      await leadership.resign();
      return leader?.value === 'second' && pair?.version === 2n
        ? undefined
        : `${String(leader?.value)}, written ${String(pair?.version)} times`;
    },
  },
  {
    name: 'enter a barrier',
    sends: 'ticket.take',
    async run({ proxied, direct, name, losing }) {
      const passes = direct.doubleBarrier(name, { parties: 2 }).enter();
      const pass = await losing(() => proxied.doubleBarrier(name, { parties: 2 }).enter());
      const other = await passes;
      const tickets = await keysBelow(direct, `double-barrier/${name}/in/`);
      await Promise.all([pass.leave(), other.leave()]);
      return tickets === 2 ? undefined : `${tickets} tickets instead of two`;
    },
  },
];

// guarantees.md: lost-response
export const lostResponses: Scenario = {
  number: 13,
  title:
    "A response is lost and its connection is reset: the call takes effect once, is never mistaken for another client's, and nothing hangs",
  suite: 'standard',
  needs: [],
  repetitions: { full: 20, tenth: 2 },
  async run(report, repetitions) {
    await using cluster = await Cluster.start({ version: chaosVersion });
    const [endpoint = ''] = cluster.endpoints;
    await using proxy = await Proxy.start(endpoint);
    await using direct = await connect({ endpoints: [endpoint], namespace, sessionTtlMs });
    await using proxied = new Watched([proxy.endpoint], { sessionTtlMs });
    await proxied.conclave.mutex('first').run(() => {}); // opens the session
    for (const each of cases) await runCase(report, each, { repetitions, proxy, direct, proxied });
    // Released keys must be deleted before any lease expires, possibly in the background.
    for (const kind of ['lock', 'election', 'double-barrier']) {
      const isGone = async (): Promise<boolean> => (await keysBelow(direct, `${kind}/`)) === 0;
      const isClean = await until(`nothing of ${kind} is left`, isGone).catch(() => false);
      report.expect(isClean, `something of ${kind} is left`);
    }
  },
};

interface Fixture {
  readonly repetitions: number;
  readonly proxy: Proxy;
  readonly direct: Conclave;
  readonly proxied: Watched;
}

async function runCase(
  report: ScenarioReport,
  each: Case,
  { repetitions, proxy, direct, proxied }: Fixture,
): Promise<void> {
  const times: number[] = [];
  let lost = 0;
  for (let time = 0; time < repetitions; time++) {
    const problem = await each.run({
      proxied: proxied.conclave,
      direct,
      name: `${each.name.replaceAll(' ', '-')}-${time}`,
      async losing(work) {
        await until('it is quiet', () => proxy.connections > 0 && proxied.transport.inFlight === 0);
        await proxied.conclave.store.get('nothing'); // establishes the connection
        const startedAt = performance.now();
        const { swallowedBytes } = proxy;
        const isLost = loseOnce(proxy, proxied, each);
        const done = work();
        // The dropped response may belong to this call or to another request on the same connection.
        await until('a response is lost', () => proxy.swallowedBytes > swallowedBytes);
        await proxy.set('pass');
        const result = await done;
        if (isLost()) lost++;
        times.push(performance.now() - startedAt);
        return result;
      },
    });
    report.expect(problem === undefined, `${each.name}: ${problem ?? ''}`);
  }
  report.spread(each.name, times);
  report.figure(`${each.name}: responses lost`, `${lost} of ${repetitions}`);
  report.expect(2 * lost >= repetitions, `${each.name}: only ${lost} of ${repetitions} responses were lost`);
}

/**
 * Starts dropping responses when the targeted request is sent.
 *
 * @returns a function that reports whether that request failed with an unknown outcome
 */
function loseOnce(proxy: Proxy, proxied: Watched, { method = 'txn', sends }: Case): () => boolean {
  const { transport } = proxied;
  let isNext = sends === undefined;
  let isLost = false;
  let sent: object | undefined;
  proxied.onProbe = (name) => {
    if (name === sends) isNext = true;
  };
  transport.onCall = (each, request) => {
    if (each !== method || !isNext || sent) return;
    sent = request;
    void proxy.set({ kind: 'drop-response', resetAfterMs: 20 });
  };
  transport.onFailure = (_, request, error) => {
    if (request === sent) isLost = !(error instanceof TransportError && error.neverSent);
  };
  return () => isLost;
}
