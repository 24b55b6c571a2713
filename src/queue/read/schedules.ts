import type { Store } from '../../store/store.js';
import type { Versioned } from '../model/version.js';
import { listSchedules } from '../schedule/list-schedules.js';
import { type Schedule, scheduleVersion } from '../schedule/schedule.js';
import { layoutOf, type QueueId } from './queue-id.js';

export type VersionedSchedule = Schedule & Versioned;

/** Like `Queue.schedules`, for a queue in any namespace, and with versions. */
export function readSchedules(store: Store, queue: QueueId): Promise<readonly VersionedSchedule[]> {
  return listSchedules(store, layoutOf(queue), (schedule, kv, record) => ({
    ...schedule,
    version: scheduleVersion(kv, record),
  }));
}
