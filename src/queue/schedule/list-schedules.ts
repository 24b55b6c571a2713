import type { Runtime } from '../../base/runtime.js';
import { prefix } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { scan } from '../../store/read/scan.js';
import type { Store } from '../../store/store.js';
import type { QueueLayout } from '../model/keys.js';
import { calendarOf } from './calendar.js';
import { nameIn, type Schedule, scheduleIn, type ScheduleRecord, toSchedule } from './schedule.js';
import { pageSize } from './snapshot.js';

/** Reads all schedules of a queue, ordered by name. @throws the same errors as `Queue.schedules` */
export async function listSchedules<Row>(
  store: Store,
  layout: QueueLayout,
  rowOf: (schedule: Schedule, kv: KeyValue, record: ScheduleRecord) => Row,
): Promise<readonly Row[]> {
  const rows: Row[] = [];
  for await (const page of scan(store, prefix(layout.schedules), { pageSize }))
    for (const kv of page) {
      const record = scheduleIn(kv);
      const name = nameIn(kv, layout.schedules);
      if (record)
        rows.push(rowOf(await describeSchedule(store.runtime, layout, { name, record }), kv, record));
    }
  return rows;
}

/** Adds the next occurrence to a stored schedule. */
export async function describeSchedule(
  runtime: Runtime,
  layout: QueueLayout,
  { name, record }: { readonly name: string; readonly record: ScheduleRecord },
): Promise<Schedule> {
  await runtime.untilLoopTurns?.();
  const after = Math.max(record.upTo, runtime.wallNow());
  const next = await calendarOf(record.timing, record.since, layout.title).then(
    (calendar) => calendar.next(after),
    () => undefined,
  );
  return toSchedule(name, record, next);
}
