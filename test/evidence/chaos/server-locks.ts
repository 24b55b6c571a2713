import { setTimeout as delay } from 'node:timers/promises';
import { textOf } from '../history/facts.js';
import { checkGrantOrder } from '../history/invariants/grant-order.js';
import { lifetimesOf } from '../history/lifetimes.js';
import { election, mutex } from '../history/lock-kinds.js';
import { type Entry, type Facts, operationsOf, type Violation } from '../history/record.js';
import { HistoryWriter } from '../workload/history-writer.js';
import { monotonicMs } from './client/history-file.js';
import { Recorder } from './recorder.js';
import { callGateway } from './rig/gateway.js';
import { Rig } from './rig/rig.js';
import { guardMs, until } from './scenarios/until.js';

type Kind = 'v3lock' | 'v3election';

/** The lock and election services built into etcd. */
const kinds = {
  v3lock: { kind: mutex, take: 'lock/lock', giveBack: 'lock/unlock' },
  v3election: { kind: election, take: 'election/campaign', giveBack: 'election/resign' },
} as const;

const name = 'server/line';
const waiterTtlSeconds = 2;
const lagMs = 1_000;
const base64 = (text: string): string => Buffer.from(text).toString('base64');

/**
 * One client holds the lock. A second client waits, and its lease expires because it is never renewed. The
 * first client then releases the lock.
 *
 * @returns the lock checker's violations, and the response that the waiter received
 */
export async function phantomOf(kind: Kind): Promise<{ violations: Violation[]; response: string }> {
  await using rig = await Rig.start({ tier: 'loopback', members: 1, clients: 1 });
  await using recorder = new Recorder(rig.endpoints);
  const entries: Entry[] = [];
  const sink = { now: monotonicMs, write: (entry: Entry): void => void entries.push(entry) };
  const [endpoint = ''] = rig.endpoints;
  const acquire = async (client: string, ttlSeconds: number): Promise<Facts> => {
    const { ID: lease } = await callGateway(endpoint, 'lease/grant', { TTL: ttlSeconds });
    const body = { name: base64(name), lease, value: base64(client) };
    const call = (): Promise<Facts> =>
      acquired(callGateway(endpoint, kinds[kind].take, body, guardMs), recorder);
    return new HistoryWriter(client, sink).call('acquire', name, {}, call, (facts) => facts);
  };
  const first = await acquire('first', 60);
  const waiting = acquire('second', waiterTtlSeconds).then(
    () => 'granted',
    (error: unknown) => String(error),
  );
  await until('the lease of the waiter expires', () =>
    recorder.changes.some(({ type, key }) => type === 'delete' && key.startsWith(`${name}/`)),
  );
  await delay(1.5 * lagMs); // the checker tolerates a grant within `lagMs` of the deletion
  await callGateway(endpoint, kinds[kind].giveBack, releaseBody(kind, first));
  const response = await waiting;
  await recorder.catchUp();
  const { changes } = recorder;
  const operations = operationsOf(entries);
  const evidence = {
    kind: kinds[kind].kind,
    ticketPrefix: `${name}/`,
    operations,
    changes,
    lifetimes: lifetimesOf(changes),
  };
  return { violations: checkGrantOrder({ ...evidence, lagMs }), response };
}

/** Returns the granted key, and the create revision that it had before the response. */
async function acquired(response: Promise<Record<string, unknown>>, recorder: Recorder): Promise<Facts> {
  const { key, leader } = (await response) as { key?: string; leader?: { key: string } };
  const text = Buffer.from(key ?? leader?.key ?? '', 'base64').toString();
  await recorder.catchUp();
  const token = recorder.changes.findLast((each) => each.key === text && each.type === 'put')?.createRevision;
  return { key: text, token };
}

function releaseBody(kind: Kind, acquired: Facts): object {
  const key = base64(textOf(acquired, 'key'));
  return kind === 'v3lock'
    ? { key }
    : { leader: { name: base64(name), key, rev: textOf(acquired, 'token') } };
}
