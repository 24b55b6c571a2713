import { setTimeout as delay } from 'node:timers/promises';
import { connect, put } from '../../../src/index.js';
import type { Entry, Facts, Violation } from '../history/record.js';
import { holdFacts } from '../workload/locking.js';
import { HistoryWriter } from '../workload/history-writer.js';
import { evidenceOf } from './archive.js';
import { monotonicMs } from './client/history-file.js';
import { checkRun } from './check-run.js';
import { register, registerOf } from './loads/register.js';
import { Recorder } from './recorder.js';
import { Rig } from './rig/rig.js';
import { until } from './scenarios/until.js';
import { namespace } from './testbed.js';

const lock = 'm0';
/** How long both clients claim to hold the lock. */
const overlapMs = 300;

/**
 * Fakes an early grant: while one client holds a lock, the next waiter also claims to hold it, and writes.
 *
 * @returns the lock checker's violations
 */
export async function earlyGrant(): Promise<readonly Violation[]> {
  await using rig = await Rig.start({ tier: 'loopback', members: 1, clients: 1 });
  await using recorder = new Recorder(rig.endpoints);
  await using first = await connect({ endpoints: rig.endpoints, namespace });
  await using second = await connect({ endpoints: rig.endpoints, namespace });
  const entries: Entry[] = [];
  const sink = { now: monotonicMs, write: (entry: Entry): void => void entries.push(entry) };
  const [one, other] = [new HistoryWriter('first', sink), new HistoryWriter('second', sink)];
  const write = (writer: HistoryWriter, held: Facts, n: number): Promise<unknown> => {
    const value = JSON.stringify({ token: held['token'], client: writer.name, n });
    const writing = () => first.store.txn({ then: [put(registerOf(lock), value)] });
    return writer.call('write', lock, held, writing, ({ header }) => ({ revision: Number(header.revision) }));
  };
  const hold = await one.call('acquire', lock, {}, () => first.mutex(lock).acquire(), holdFacts);
  await write(one, holdFacts(hold), 1);
  const waiting = second.mutex(lock).acquire();
  const ticket = await until('the second client is queued', () =>
    recorder.liveKeys.find(({ key }) => key.startsWith(`${namespace}/lock/${lock}/`) && key !== hold.key),
  );
  const early = { key: ticket.key, token: ticket.createRevision };
  await other.call(
    'acquire',
    lock,
    {},
    () => Promise.resolve(early),
    (facts) => facts,
  );
  await write(other, early, 2);
  await delay(overlapMs);
  await one.call('release', lock, holdFacts(hold), () => hold.release());
  const next = await waiting;
  await other.call('release', lock, early, () => next.release());
  await recorder.catchUp();
  return checkRun(register, evidenceOf(entries, recorder.changes, { namespace, ttlMs: 10_000 }));
}
