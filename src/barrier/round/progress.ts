import { serializable } from '../../base/serializable.js';
import { observe, type ObserveOptions } from '../../core/context/observe.js';
import { prefix } from '../../store/model/operations.js';
import { BarrierState } from './barrier-state.js';
import type { Barrier } from './round.js';

/** The number of parties that have arrived for a round, at one etcd revision. */
export interface BarrierProgress {
  readonly arrived: number;
  readonly parties: number;
  readonly revision: bigint;
}

/** Yields the current number of arrived parties, and then every change. */
export async function* observeProgress(
  { client, keys, parties }: Barrier,
  options: ObserveOptions,
): AsyncGenerator<BarrierProgress, void, undefined> {
  const state = new BarrierState(keys, 0n, []);
  let last = -1;
  const snapshots = observe(client, prefix(keys.prefix), options, `${keys.title}: observe`);
  for await (const { revision, kvs } of snapshots) {
    state.replace(revision, kvs);
    const arrived = Math.min(parties, state.waitingFor(parties).count);
    if (arrived !== last) yield serializable({ arrived, parties, revision });
    last = arrived;
  }
}
