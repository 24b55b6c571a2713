import type { JSX } from 'preact';
import { counted, numberText } from '../../../../base/format.js';
import type { ErrorGroup, JobGroupDetails, QueueView, View } from '../../../overview/views.js';
import { Name } from '../names.js';
import { hrefOf, type QueueRoute } from '../route.js';
import { type Column, Table } from '../table.js';
import { DeadLetterButtons } from './actions.js';
import { Ago } from './job-columns.js';

interface DeadLettersProps {
  readonly view: Extract<View, { readonly view: 'queue' }>;
  readonly route: QueueRoute;
}

/** Shows the error groups, which filter the list of dead letters, and without a filter the actions on all of them. */
export function DeadLetterPanel({ view, route }: DeadLettersProps): JSX.Element {
  const { queue, errorGroups, groupedCount, jobs, order } = view;
  const unfiltered: QueueRoute = { view: 'queue', thing: route.thing, state: 'dead' };
  const columns: Column<ErrorGroup>[] = [
    {
      title: 'Filter by error',
      cell: ({ id, error }) => (
        <a
          href={hrefOf({ ...unfiltered, errorGroup: id })}
          aria-current={id === route.errorGroup ? 'true' : undefined}
        >
          <Name>{error}</Name>
        </a>
      ),
    },
    { title: 'Jobs', isNumber: true, cell: ({ count }) => numberText(count) },
    { title: 'Latest', isNumber: true, cell: ({ newestAt }) => newestAt && <Ago time={newestAt} /> },
  ];
  return (
    <>
      {errorGroups.length > 0 && (
        <div class="error-groups">
          <div class="error-group-rows">
            <Table label="Error groups" columns={columns} rows={errorGroups} keyOf={({ id }) => id} />
          </div>
          <Coverage groups={errorGroups} groupedCount={groupedCount} deadCount={queue.jobs.dead} />
        </div>
      )}
      <div class="list-toolbar">
        {route.errorGroup === undefined ? (
          <p>
            {counted(queue.jobs.dead, 'dead-letter job')},{' '}
            {order === 'newest' ? 'newest first' : 'ordered by id'}
          </p>
        ) : (
          <p>
            {counted(jobs.count, 'job')} with the selected error, newest first.{' '}
            <a href={hrefOf(unfiltered)}>Show all {numberText(queue.jobs.dead)}</a>
          </p>
        )}
        {route.errorGroup === undefined && <DeadLetterButtons queue={queue} />}
      </div>
    </>
  );
}

/** Shows the actions on all dead letters of one job group. */
export function GroupDeadLetters({
  queue,
  group,
}: {
  readonly queue: QueueView;
  readonly group: JobGroupDetails;
}): JSX.Element | null {
  if (group.jobs.dead === 0) return null;
  return (
    <div class="list-toolbar">
      <p>{counted(group.jobs.dead, 'dead-letter job')} in this group, ordered by id</p>
      <DeadLetterButtons queue={queue} group={group} />
    </div>
  );
}

interface CoverageProps {
  readonly groups: readonly ErrorGroup[];
  readonly groupedCount: number;
  readonly deadCount: number;
}

/** Explains why the counts of the groups do not add up to the number of dead letters. */
function Coverage({ groups, groupedCount, deadCount }: CoverageProps): JSX.Element | null {
  const otherCount = groupedCount - groups.reduce((sum, { count }) => sum + count, 0);
  if (groupedCount >= deadCount && otherCount <= 0) return null;
  return (
    <p class="note">
      {groupedCount < deadCount &&
        `The groups cover only ${numberText(groupedCount)} of ${counted(deadCount, 'dead-letter job')}. `}
      {otherCount > 0 && `Smaller groups with ${counted(otherCount, 'job')} in total are not shown.`}
    </p>
  );
}
