import type { ClientContext } from '../../core/context/client-context.js';
import { txn } from '../../store/model/operations.js';
import { combineMoves, noMove } from '../model/batch.js';
import {
  distinctLanes,
  floorReads,
  type Floors,
  floorsIn,
  type LanePosition,
  lanesOf,
} from '../model/floors.js';
import type { IntakePlan, RoutedJob } from '../model/intake.js';
import type { Lane } from '../model/lane.js';
import { whenDue } from '../model/target.js';
import { transition } from '../model/transition.js';
import { enqueueMove, firstTarget } from './transaction.js';

/** See `StoredForm.planIntake`. */
export function planIntake(client: ClientContext, jobs: readonly RoutedJob[]): IntakePlan {
  const lanes = distinctLanes(jobs.flatMap(({ layout, routing }) => lanesOf(layout, [routing])));
  return {
    reads: floorReads(lanes),
    open(results, revision) {
      const floors = results ? floorsIn(lanes, results, revision) : floorsBelow(lanes, revision);
      let count = 0;
      const nextPosition = (): LanePosition => {
        count++;
        return floors.at(count - 1);
      };
      return {
        enqueue: (layout, job) =>
          txn(enqueueMove({ layout }, job, firstTarget({ client }, job, nextPosition()))),
        admit(layout, arrival, also = noMove) {
          const to = whenDue(arrival, arrival.now ?? client.runtime.wallNow(), nextPosition());
          return txn(combineMoves([also, transition(layout, { ...arrival, to })]));
        },
        close: () => floors,
        at: floors.at,
      };
    },
  };
}

/** Assumes that the lanes have floors. The comparisons fail if a group was removed while its jobs were delayed. */
function floorsBelow(lanes: readonly Lane[], revision: bigint): Floors {
  return {
    if: lanes.map((lane) => lane.isAbove(revision)),
    then: [],
    at: (index) => ({ revision, index, isFloorChecked: true }),
  };
}
