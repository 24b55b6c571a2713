import { setTimeout as delay } from 'node:timers/promises';

import { type Conclave, connect } from '../../../src/index.js';
import { Cluster } from '../../support/rig/cluster.js';
import { type EtcdVersion, lacks, nameOf } from '../../support/rig/etcd-version.js';
import { Proxy } from '../../support/rig/proxy.js';
import type { ScenarioReport } from '../chaos/scenarios/scenario.js';
import type { EnduranceTest } from './endurance.js';
import { FrameReader, frameTypes, preface } from './frames.js';
import { renewed } from './renewals.js';

const password = 'idle';
const smallBytes = 350;
/** Within ten minutes, the queue reads its outcomes and its claims once each, in 120 slices. */
const slicedReads = { count: 2, bytes: 10_000 };

/** Runs every kind of watcher on one connection to an etcd that has no activity. */
export function idleOn(version: EtcdVersion): EnduranceTest {
  return {
    title: `Every kind of watcher on one idle connection to ${nameOf(version)}: the connection stays open, needs no new login, and sends few requests`,
    skipReason: () => lacks(version),
    async run(report, isLong) {
      const seconds = isLong ? 600 : 15;
      await using cluster = await Cluster.start({ version, rootPassword: password });
      await using proxy = await Proxy.start(cluster.endpoints[0]!);
      const requests = new Requests(proxy);
      let logins = 0;
      const logIn = (): string => {
        logins += 1;
        return password;
      };
      await using idle = await connect({ endpoints: [proxy.endpoint], username: 'root', password: logIn });
      await using busy = await connect({ endpoints: cluster.endpoints, username: 'root', password });
      const watchers = await startWaiting(idle, busy);
      await renewed(proxy.endpoint); // the keep-alive stream is the last to open
      const initial = { connections: proxy.accepted, logins };

      requests.reset();
      const startedAt = performance.now();
      await delay(seconds * 1_000);
      requests.check(report, Math.ceil((performance.now() - startedAt) / 1_000));
      report.figure(
        'connections',
        `${initial.connections}, then ${proxy.accepted - initial.connections} more`,
      );
      report.figure('logins', `${initial.logins}, then ${logins - initial.logins} more`);
      report.expect(proxy.accepted === initial.connections, 'the connection was replaced');
      report.expect(logins === initial.logins, 'logged in again');

      await watchers.trigger();
      report.figure('notified afterward', `all ${(await watchers.notified).length}`);
    },
  };
}

interface Watchers {
  /** Causes one event for each watcher. */
  trigger(): Promise<void>;
  /** Resolves when every watcher has been notified. */
  readonly notified: Promise<readonly unknown[]>;
}

/**
 * Starts a live configuration value, an election observer, a group watcher, a lock waiter, a queue worker and
 * a plain watch.
 */
async function startWaiting(idle: Conclave, busy: Conclave): Promise<Watchers> {
  const held = await busy.mutex('lock').acquire();
  const leadership = await busy.election('election').campaign('first');
  const states = [
    idle.config('config', { fallback: 'old' }).changes(),
    idle.election('election').observe(),
    idle.group('group').watch(),
    idle.store.watch('key'),
  ];
  for (const each of states) await each.next();
  const notified = Promise.all([
    ...states.map((each) => each.next()),
    idle.mutex('lock').acquire(),
    idle.queue('queue').receive(),
  ]);
  notified.catch(() => {}); // the caller awaits it later
  return {
    async trigger() {
      await busy.config('config').set('new');
      await leadership.proclaim('second');
      await busy.group('group').join('member');
      await busy.store.put('key', 'value');
      await held.release();
      await busy.queue('queue').enqueue('job');
    },
    notified,
  };
}

/** Records the messages that clients send to etcd through a proxy. */
class Requests {
  readonly #readers = new Map<number, FrameReader>();
  /** The size of each message, keyed by connection and stream. */
  readonly #bytes = new Map<string, number[]>();

  constructor(proxy: Proxy) {
    proxy.onRequest = (connection, bytes) => this.#count(connection, bytes);
  }

  reset(): void {
    this.#bytes.clear();
  }

  /** Checks the rate and size of the messages. A stream with a single message counts as a unary call. */
  check(report: ScenarioReport, seconds: number): void {
    const streams = [...this.#bytes.values()];
    const most = Math.max(...streams.map(({ length }) => length));
    const largest = Math.max(...streams.flat());
    const longLived = streams.filter(({ length }) => length > 1);
    report.figure('messages on the streams', longLived.map(({ length }) => length).join(', '));
    report.figure('calls', streams.length - longLived.length);
    report.figure('largest, bytes', largest);
    report.expect(most <= seconds + 1, `${most} messages on one stream in ${seconds} s`);
    report.expect(streams.length - longLived.length <= seconds, 'more than one call per second');
    const large = streams.flat().filter((bytes) => bytes > smallBytes);
    report.expect(
      large.length <= slicedReads.count && largest <= slicedReads.bytes,
      `messages of ${large.join(', ')} bytes`,
    );
  }

  #count(connection: number, bytes: Buffer): void {
    const reader = this.#readers.get(connection) ?? new FrameReader(preface.length);
    this.#readers.set(connection, reader);
    for (const { type, streamId, payload } of reader.push(bytes)) {
      if (type !== frameTypes.data || payload.length === 0) continue;
      const id = `${connection}/${streamId}`;
      this.#bytes.set(id, [...(this.#bytes.get(id) ?? []), payload.length]);
    }
  }
}
