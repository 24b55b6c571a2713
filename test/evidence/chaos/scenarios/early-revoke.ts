import { setTimeout as delay } from 'node:timers/promises';
import { fixedIn, isAtLeast } from '../../../../src/base/etcd-versions.js';
import { get, type Hold } from '../../../../src/index.js';
import { untilWriteIsStuck } from '../nemesis/disk.js';
import { othersThan } from '../nemesis/targets.js';
import { statusByGateway } from '../rig/gateway.js';
import { Rig } from '../rig/rig.js';
import { Recorder } from '../recorder.js';
import { Watched } from './clients.js';
import type { Scenario, ScenarioReport } from './scenario.js';
import { abortedAt, settled, guardMs, until } from './until.js';

const ttlMs = 5_000;
const stallMs = 12_000;
const clients = 5;

/**
 * The leader's disk stalls for 12 seconds with a write in flight. A new leader is elected and renews the
 * leases. In an etcd without the fix, the old leader then revokes every lease before it learns that it was
 * replaced, which clients cannot predict. With the fix, every holder must keep its lock.
 */
// guarantees.md: etcd-leader-change
export const earlyRevoke: Scenario = {
  number: 11,
  title:
    "The leader's disk stalls beyond the TTL: holders keep their locks, or are notified and fenced if etcd revokes their leases",
  suite: 'standard',
  needs: ['strace'],
  repetitions: { full: 3, tenth: 1 },
  async run(report, repetitions) {
    const times: number[] = [];
    let isFixed = false;
    for (let time = 0; time < repetitions; time++) {
      await using rig = await Rig.start({ tier: 'loopback', clients: 1, fsync: true });
      const { version } = await statusByGateway(rig.endpoints[0] ?? '', guardMs);
      isFixed = isAtLeast(version, fixedIn.liveLeasesRevoked);
      times.push(...(await stallOnce(report, { rig, isFixed })));
    }
    report.expect(isFixed || times.length > 0, 'inconclusive: no lease was revoked early');
    report.figure('leases revoked early', `${times.length} of ${repetitions * clients}`);
    report.spread('delay until the loss was reported', times);
  },
};

/**
 * @returns for each revoked lease, the delay between the recorder seeing the loss and the holder being
 *   notified
 */
async function stallOnce(
  report: ScenarioReport,
  { rig, isFixed }: { readonly rig: Rig; readonly isFixed: boolean },
): Promise<number[]> {
  await using recorder = new Recorder(rig.endpoints);
  const leader = await until('there is a leader', () => rig.leader());
  const followers = othersThan(rig.members, leader).map((member) => rig.endpoints[member] ?? '');
  const watched = Array.from({ length: clients }, () => new Watched(followers, { sessionTtlMs: ttlMs }));
  try {
    const holds = await Promise.all(watched.map(({ conclave }, i) => conclave.mutex(`m${i}`).acquire()));
    const disk = await rig.stallDisk(leader, stallMs);
    await untilWriteIsStuck(rig, leader);
    const histories = holds.map((hold, i) => lossOf(report, { recorder, watched: watched[i], hold }));
    await disk.over;
    // The old leader revokes leases only until it learns of the new leader.
    const remaining = (): number =>
      recorder.liveKeys.filter(({ key }) => holds.some((hold) => hold.key === key)).length;
    if (isFixed) {
      await delay(ttlMs);
      const kept = holds.filter((hold) => hold.isHeld()).length;
      report.expect(kept === clients && remaining() === clients, `${kept} of ${clients} locks were kept`);
    } else {
      await until('a lease is revoked', () => remaining() < clients).catch(() => {});
      await until('the others are revoked', () => remaining() === 0, 2_000).catch(() => {});
    }
    return (await Promise.all(histories.map((context) => context()))).filter((ms) => ms !== undefined);
  } finally {
    await Promise.all(watched.map((each) => each[Symbol.asyncDispose]()));
  }
}

interface RevokeContext {
  readonly recorder: Recorder;
  readonly watched: Watched | undefined;
  readonly hold: Hold;
}

/**
 * Starts observing a hold.
 *
 * @returns a function that resolves with the delay of the loss notification, or undefined if the hold was not
 *   lost
 */
function lossOf(
  report: ScenarioReport,
  { recorder, watched, hold }: RevokeContext,
): () => Promise<number | undefined> {
  const fence = hold.guard();
  let goneAt: number | undefined;
  const stop = recorder.onChange(({ key, type }) => {
    if (key === hold.key && type === 'delete') goneAt = performance.now();
  });
  const aborted = abortedAt(hold.signal);
  return async () => {
    stop();
    if (goneAt === undefined || !watched) return undefined;
    const { store } = watched.conclave;
    const notifiedAt = await Promise.race([aborted, delay(guardMs, Infinity, { ref: false })]);
    report.expect(notifiedAt < Infinity, `the loss of ${hold.key} was not reported`);
    report.expect(!hold.isHeld(), `${hold.key} was deleted, but is reported as held`);
    const late = await store.txn({ if: fence, then: [get('nothing')] });
    report.expect(!late.succeeded, `the fence of ${hold.key} accepted a write after the loss`);
    const name = hold.key.split('/').at(-2) ?? '';
    const again = await settled(watched.conclave.mutex(name).acquire({ timeoutMs: guardMs }));
    report.expect(again.value !== undefined, `${name} was not acquired again: ${String(again.error)}`);
    return notifiedAt - goneAt;
  };
}
