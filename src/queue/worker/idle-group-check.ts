import { compare, get, type Op, prefix, txn } from '../../store/model/operations.js';
import type { GetResult, OpResult, TxnResult } from '../../store/model/results.js';
import { ifReadable } from '../model/if-readable.js';
import type { QueueLayout } from '../model/keys.js';
import { hex16, revisionIn } from '../model/lane.js';
import type { JobRecord } from '../model/records.js';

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
 * has followed the job. The record may name the floor, but never does if the job created it.
 */
export function idleGroupCheck(
  layout: QueueLayout,
  { group, priority }: { readonly group: string; readonly priority: number },
  { readyKey, record }: { readonly readyKey: string; readonly record: JobRecord },
): IdleGroupCheck | undefined {
  const lanes = layout.group(group);
  const lane = lanes.lane(priority);
  const start = ifReadable(() => revisionIn(layout.ready.lane(priority), readyKey));
  if (!start) return undefined;
  const floor = ifReadable(() => BigInt(record.admission?.floor ?? start - 1n)) ?? start - 1n;
  const near = start + burstSteps.near;
  const far = start + burstSteps.far;
  // Unlike a comparison, a count also sees a job that the settlement itself returns to the lane.
  const count = txn({
    if: [compare.value(lane.floorKey, '=', hex16(floor)), lane.isEmpty(floor, near), lane.isEmpty(near, far)],
    then: [lane.readAny(floor), get(prefix(layout.limitsOf(group)), { countOnly: true })],
  });
  return {
    ops: [get(prefix(lanes.floors), { countOnly: true }), count],
    isIdle: (results) => {
      const [floors, { succeeded, responses }] = results as [GetResult, TxnResult];
      const isEmpty = (responses as readonly GetResult[]).every((each) => each.count === 0);
      return floors.count === 1 && succeeded && isEmpty;
    },
  };
}
