import { between, client, member } from '../rig/node.js';
import { Rig } from '../rig/rig.js';
import { namespace } from '../testbed.js';
import { Watched } from './clients.js';
import type { Scenario } from './scenario.js';
import { until } from './until.js';

/** Leaves room for a stall of a few seconds on top of the failover. */
const ttlMs = 10_000;

/**
 * The network drops all traffic between a client and the member that serves its streams, but closes no
 * connection.
 */
// guarantees.md: network-partition
export const halfOpen: Scenario = {
  number: 28,
  title:
    'A half-open connection is detected, and the client fails over to another member before its lease expires',
  suite: 'standard',
  needs: [],
  repetitions: { full: 20, tenth: 2 },
  async run(report, repetitions) {
    await using rig = await Rig.start({ tier: 'loopback', clients: 1 });
    await using proxied = new Watched(rig.endpointsFor(0), { sessionTtlMs: ttlMs });
    await using direct = new Watched(rig.endpoints, { sessionTtlMs: 60_000 });
    const { transport, conclave } = proxied;
    const hold = await conclave.mutex('m').acquire();
    let losses = 0;
    hold.signal.addEventListener('abort', () => losses++);
    const events: string[] = [];
    const watching = (async () => {
      for await (const notice of conclave.store.watch('app/event')) {
        if (notice.kind === 'events')
          events.push(...notice.events.map(({ kv }) => kv.modRevision.toString()));
      }
    })();
    watching.catch(() => {}); // the watch ends when its client closes
    const detections: Record<'keep-alive' | 'watch', number[]> = { 'keep-alive': [], watch: [] };
    for (let time = 0; time < repetitions; time++) {
      const kind = time % 2 === 0 ? 'keep-alive' : 'watch';
      const currentEndpoint = (): string | undefined =>
        kind === 'watch' ? transport.watchEndpoint : transport.keepAliveEndpoint;
      const before = await until(`there is a stream for the ${kind}`, currentEndpoint);
      const index = rig.endpointsFor(0).indexOf(before);
      const undo = await rig.links.cut(between([client(0)], [member(index)]));
      const cutAt = performance.now();
      const seen = events.length;
      await direct.conclave.store.put('app/event', String(time));
      await until(`the ${kind} fails over to another member`, () => currentEndpoint() !== before);
      detections[kind].push(performance.now() - cutAt);
      await until('the watch delivers the missed event', () => events.length > seen);
      const { renewals } = transport;
      await until('the lease is renewed twice', () => transport.renewals >= renewals + 2);
      report.expect(hold.isHeld(), `the hold was lost in round ${time}`);
      await undo();
    }
    report.expect(losses === 0, 'a hold was lost');
    report.expect(events.length === repetitions, `${events.length} of ${repetitions} events were seen`);
    report.figure('leases lost', `${losses} in ${repetitions} rounds, TTL ${ttlMs} ms`);
    for (const [kind, times] of Object.entries(detections)) report.spread(`${kind} on another member`, times);
    await hold.release();
    const left = (await direct.conclave.mutex('m').inspect()).holder;
    report.expect(left === undefined, `${namespace}: the wait queue is not empty`);
  },
};
