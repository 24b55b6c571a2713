import type { JSX } from 'preact';
import { numberText } from '../../../../base/format.js';
import type { QueueView, ScheduleView } from '../../../overview/views.js';
import { Until } from '../age.js';
import { Name } from '../names.js';
import { type Column, Table } from '../table.js';
import { DeleteScheduleButton } from './actions.js';

interface SchedulesProps {
  readonly queue: QueueView;
  readonly schedules: readonly ScheduleView[];
}

export function ScheduleTable({ queue, schedules }: SchedulesProps): JSX.Element | null {
  if (schedules.length === 0) return null;
  const columns: Column<ScheduleView>[] = [
    { title: 'Schedule', cell: ({ name }) => <Name>{name}</Name> },
    { title: 'Timing', cell: ({ timing }) => <Name>{timing}</Name> },
    { title: 'Next run', cell: ({ next }) => (next ? <Until time={next} /> : 'none') },
    { title: '', cell: (schedule) => <DeleteScheduleButton queue={queue} schedule={schedule} /> },
  ];
  return (
    <section aria-labelledby="schedules">
      <h2 id="schedules">
        Schedules <small>{numberText(schedules.length)}</small>
      </h2>
      <Table label="Schedules" columns={columns} rows={schedules} keyOf={({ name }) => name} />
    </section>
  );
}
