import { toText } from '../../base/bytes.js';
import { RecentMap, weakMemo } from '../../base/collections.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { compare, get, type Op, prefix, txn } from '../../store/model/operations.js';
import type { GetResult, OpResult, TxnResult } from '../../store/model/results.js';
import type { QueueContext } from '../model/context.js';
import { ifReadable } from '../model/if-readable.js';
import { floorIn, hex16, revisionIn } from '../model/lane.js';

/** The floors that the latest checks have read, by key. */
const floorsOf = weakMemo<ClientContext, RecentMap<bigint>>(() => new RecentMap(1_000));
/** A burst usually starts with the job that found its group idle. These distances from that job are compared. */
const burstSteps = { near: 4n, far: 32n };

export interface IdleGroupCheck {
  readonly ops: readonly Op[];
  /** Decides from the results of `ops`. False if they leave a doubt. */
  readonly isIdle: (results: readonly OpResult[]) => boolean;
}

/**
 * Prepares the reads with which a settlement finds that its group has no waiting job or limit key, and so needs no
 * fill. etcd applies no other write meanwhile, so the job's lane is counted only from its floor, and only if no burst
 * has followed the job. An unknown floor is assumed to have been created with the job.
 */
export function idleGroupCheck(
  { client, layout }: QueueContext,
  {
    group,
    priority,
    readyKey,
  }: { readonly group: string; readonly priority: number; readonly readyKey: string },
): IdleGroupCheck | undefined {
  const lanes = layout.group(group);
  const lane = lanes.lane(priority);
  const enqueuedAt = ifReadable(() => revisionIn(layout.ready.lane(priority), readyKey));
  if (!enqueuedAt) return undefined;
  const floor = floorsOf(client).get(lane.floorKey) ?? enqueuedAt - 1n;
  const start = floor > enqueuedAt ? floor : enqueuedAt;
  const near = start + burstSteps.near;
  const far = start + burstSteps.far;
  // Unlike a comparison, a count also sees a job that the settlement itself returns to the lane.
  const count = txn({
    if: [compare.value(lane.floorKey, '=', hex16(floor)), lane.isEmpty(floor, near), lane.isEmpty(near, far)],
    then: [lane.readAny(floor), get(prefix(layout.limitsOf(group)), { countOnly: true })],
  });
  return {
    ops: [get(prefix(lanes.floors)), count],
    isIdle: (results) => {
      const [{ kvs: floors }, { succeeded, responses }] = results as [GetResult, TxnResult];
      const own = floors.find(({ key }) => toText(key) === lane.floorKey);
      floorsOf(client).set(lane.floorKey, own && ifReadable(() => floorIn(own)));
      const isEmpty = (responses as readonly GetResult[]).every((each) => each.count === 0);
      return floors.length === 1 && succeeded && isEmpty;
    },
  };
}
