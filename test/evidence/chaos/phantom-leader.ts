import { setTimeout as delay } from 'node:timers/promises';
import { textOf } from '../history/facts.js';
import { checkGrantOrder } from '../history/invariants/grant-order.js';
import { lifetimesOf } from '../history/lifetimes.js';
import { election } from '../history/lock-kinds.js';
import { type Entry, type Facts, operationsOf, type Violation } from '../history/record.js';
import { HistoryWriter } from '../workload/history-writer.js';
import { monotonicMs } from './client/history-file.js';
import { Recorder } from './recorder.js';
import { callGateway } from './rig/gateway.js';
import { Rig } from './rig/rig.js';
import { guardMs, until } from './scenarios/until.js';

const name = 'server/line';
const waiterTtlSeconds = 2;
const lagMs = 1_000;
const base64 = (text: string): string => Buffer.from(text).toString('base64');

/**
 * Provokes a bug of etcd's built-in election service. One client leads. A second client campaigns, and its lease
 * expires because it is never renewed. The first client then resigns, and etcd elects the second.
 */
export async function phantomLeader(): Promise<Violation[]> {
  await using rig = await Rig.start({ tier: 'loopback', members: 1, clients: 1 });
  await using recorder = new Recorder(rig.endpoints);
  const entries: Entry[] = [];
  const sink = { now: monotonicMs, write: (entry: Entry): void => void entries.push(entry) };
  const [endpoint = ''] = rig.endpoints;
  const acquire = async (client: string, ttlSeconds: number): Promise<Facts> => {
    const { ID: lease } = await callGateway(endpoint, 'lease/grant', { TTL: ttlSeconds });
    const body = { name: base64(name), lease, value: base64(client) };
    const call = (): Promise<Facts> =>
      acquired(callGateway(endpoint, 'election/campaign', body, guardMs), recorder);
    return new HistoryWriter(client, sink).call('acquire', name, {}, call, (facts) => facts);
  };
  const first = await acquire('first', 60);
  const waiting = acquire('second', waiterTtlSeconds).catch(() => {});
  await until('the lease of the waiter expires', () =>
    recorder.changes.some(({ type, key }) => type === 'delete' && key.startsWith(`${name}/`)),
  );
  await delay(1.5 * lagMs); // the checker tolerates a grant within `lagMs` of the deletion
  const leader = { name: base64(name), key: base64(textOf(first, 'key')), rev: textOf(first, 'token') };
  await callGateway(endpoint, 'election/resign', { leader });
  await waiting;
  await recorder.catchUp();
  const { changes } = recorder;
  const operations = operationsOf(entries);
  const evidence = {
    kind: election,
    ticketPrefix: `${name}/`,
    operations,
    changes,
    lifetimes: lifetimesOf(changes),
  };
  return checkGrantOrder({ ...evidence, lagMs });
}

/** Returns the granted key, and the create revision that it had before the response. */
async function acquired(response: Promise<Record<string, unknown>>, recorder: Recorder): Promise<Facts> {
  const { leader } = (await response) as { leader: { key: string } };
  const text = Buffer.from(leader.key, 'base64').toString();
  await recorder.catchUp();
  const token = recorder.changes.findLast((each) => each.key === text && each.type === 'put')?.createRevision;
  return { key: text, token };
}
