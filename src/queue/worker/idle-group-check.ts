import { toBytes } from '../../base/bytes.js';
import { weakMemo } from '../../base/collections.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { get, type GetOp, prefix } from '../../store/model/operations.js';
import type { GetResult } from '../../store/model/results.js';
import type { QueueContext } from '../model/context.js';
import { ifReadable } from '../model/if-readable.js';
import { floorIn, hex16 } from '../model/lane.js';

/** The floors that the latest checks have read, by key, with the least recently read first. */
const floorsOf = weakMemo<ClientContext, Map<string, bigint>>(() => new Map());
const maxFloors = 1_000;

export interface IdleGroupCheck {
  readonly reads: readonly GetOp[];
  /** Decides from the results of `reads`. False if they leave a doubt. */
  readonly isIdle: (results: readonly GetResult[]) => boolean;
}

/**
 * Prepares the reads with which a settlement finds that its group has no waiting job or limit key, and so needs no
 * fill. They skip the job's lane up to its last known floor, because etcd would visit the deleted key of every job
 * that has waited there.
 */
export function idleGroupCheck(
  { client, layout }: QueueContext,
  group: string,
  priority: number,
): IdleGroupCheck {
  const floors = floorsOf(client);
  const lanes = layout.group(group);
  const lane = lanes.lane(priority);
  const all = prefix(lanes.prefix);
  const assumed = floors.get(lane.floorKey);
  const jobs =
    assumed === undefined
      ? [all]
      : [
          { ...all, end: toBytes(lane.prefix) },
          { ...all, key: toBytes(lane.prefix + hex16(assumed)) },
        ];
  const counts = [...jobs, prefix(layout.limitsOf(group))].map((keys) => get(keys, { countOnly: true }));
  return {
    reads: [get(lane.floorKey), ...counts],
    isIdle: ([stored, ...counted]) => {
      const kv = stored?.kvs[0];
      const floor = (kv && ifReadable(() => floorIn(kv))) ?? 0n;
      floors.delete(lane.floorKey);
      floors.set(lane.floorKey, floor);
      const [oldest = lane.floorKey] = floors.keys();
      if (floors.size > maxFloors) floors.delete(oldest);
      // A floor that was restored or created again can be lower.
      return floor >= (assumed ?? 0n) && counted.every(({ count }) => count === 0);
    },
  };
}
